/**
 * Ranks the processes of a region, so that shards run where they are served well.
 *
 * A *taint* is a reason why a process would serve shards badly. Each process finds its own (`candidacy.ts`), and
 * tells the others. The processes with the mildest one, usually none, are the *takers*: they divide the shards between
 * them. So a taint moves shards only while a better process exists.
 *
 * A lease shows only that a process reaches the storage: it may still stall, have a wrong clock, or be a laptop that
 * nobody can call. Callers do not judge an owner by their delays, because a slow caller or database looks the same.
 */

/**
 * The taints, from the mildest to the worst. A process announces only its worst. `standby` comes first, so that it hides
 * no other taint, and processes that are all on standby rank as they would without that option.
 */
export const TAINTS = ['standby', 'new', 'stalling', 'wrong-clock', 'draining', 'wrong-key', 'unreachable'] as const
export type Taint = (typeof TAINTS)[number]

/** A process whose options let it run shards. */
export interface RankedProcess {
  readonly id: string
  readonly taint: Taint | undefined
  /** True if it has answered since our taint began, which shows that it is not blocked. */
  readonly hasAnswered?: boolean
}

/**
 * The shards that a process wants:
 * - `share`: as many as the other takers have.
 * - `keep`: those that it has, and those that the takers leave free.
 * - `fewer`: it hands them over as fast as the takers open them, and takes back one that stays free.
 * - `none`: it releases them at once.
 */
export type WantedShards = 'share' | 'keep' | 'fewer' | 'none'

export interface Ranking {
  readonly takerIds: ReadonlySet<string>
  readonly wants: WantedShards
}

/** Ranks the candidates for the process `ownId`, which is one of them unless its options forbid it to run shards. */
export const rank = (ownId: string, candidates: readonly RankedProcess[]): Ranking => {
  const countOf = (wanted: Taint | undefined) => candidates.filter(({ taint }) => taint === wanted).length
  const calmTaint = countOf(undefined) === 0 && countOf('standby') > 0 ? 'standby' : undefined
  // If most processes stall, the whole app is overloaded. Their shards would only overload the calm ones, too.
  const isOverload = countOf('stalling') > countOf(calmTaint)
  const placeOf = ({ taint }: RankedProcess) => {
    const effectiveTaint = taint === 'stalling' && isOverload ? calmTaint : taint
    return effectiveTaint === undefined ? -1 : TAINTS.indexOf(effectiveTaint)
  }
  const reachable = candidates.filter(({ taint }) => taint !== 'unreachable')
  const bestPlace = Math.min(...reachable.map(placeOf))
  const takers = reachable.filter((candidate) => placeOf(candidate) === bestPlace)
  const own = reachable.find(({ id }) => id === ownId)
  return { takerIds: new Set(takers.map(({ id }) => id)), wants: own ? wantsOf(own, takers) : 'none' }
}

const wantsOf = (own: RankedProcess, takers: readonly RankedProcess[]): WantedShards => {
  if (own.taint === 'new') return 'keep'
  if (takers.includes(own)) return own.taint === 'draining' ? 'keep' : 'share'
  // A new process may be a script that exits in a moment. It takes free shards, but nobody frees one for it.
  return takers.some(({ taint, hasAnswered }) => hasAnswered && taint !== 'new') ? 'fewer' : 'keep'
}
