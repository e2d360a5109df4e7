/** The decisions about which processes run shards. */
import { describe, expect, it } from 'vitest'
import { rank, TAINTS, type Taint } from '../../src/shards/ranking.js'
import { type OtherProcess, type SeparationView, separationOf } from '../../src/shards/separation.js'
import { isClockWrong } from '../../src/shards/wrong-clock.js'

const processesOf = (taints: string, hasAnswered = true) =>
  taints
    .split(' ')
    .map((name, at) => ({ id: `${at}`, taint: name === 'fit' ? undefined : (name as Taint), hasAnswered }))

const wantsOf = (taints: string, hasAnswered?: boolean) => {
  const processes = processesOf(taints, hasAnswered)
  return processes.map(({ id }) => rank(id, processes).wants).join(' ')
}

describe('the ranking, by which the processes with the mildest taint divide the shards,', () => {
  it.each([
    ['fit fit', 'share share'],
    ['fit new stalling wrong-clock draining unreachable', 'share keep fewer fewer fewer none'],
    ['stalling wrong-clock', 'share fewer'],
    ['wrong-clock draining', 'share fewer'],
    ['draining unreachable', 'keep none'],
    ['draining new', 'keep keep'],
    ['draining draining', 'keep keep'],
    ['stalling stalling fit fit', 'fewer fewer share share'],
    ['stalling stalling fit', 'share share share'],
    ['fit standby standby', 'share fewer fewer'],
    ['standby standby new stalling draining', 'share share keep fewer fewer'],
    ['stalling stalling standby', 'share share share'],
    ['stalling stalling fit standby', 'share share share fewer'],
  ])('of "%s" is "%s"', (taints, wants) => {
    expect(wantsOf(taints)).toBe(wants)
  })

  it('frees no shard for a process that has not answered', () => {
    expect(wantsOf('draining fit', false)).toBe('keep share')
  })

  it('gives nothing to a process that is no candidate', () => {
    expect(rank('caller', processesOf('draining'))).toEqual({ takerIds: new Set('0'), wants: 'none' })
  })

  it('has a taker that keeps its shards, in every region of three with a reachable process', () => {
    const names = ['fit', ...TAINTS]
    const pairs = names.flatMap((a) => names.map((b) => `${a} ${b}`))
    for (const taints of pairs.flatMap((a) => names.map((b) => `${a} ${b}`)).slice(0, -1)) {
      const processes = processesOf(taints)
      const { takerIds } = rank('0', processes)
      expect(takerIds.size, taints).toBeGreaterThan(0)
      for (const id of takerIds) expect(rank(id, processes.toReversed()).wants, taints).toMatch(/share|keep/)
    }
  })
})

it.each([
  ['peers would accept another process', 8_000, [-8_000], true],
  ['peers would accept a process that is only a little better', -6_000, [3_000], true],
  ['peers refuse all processes alike', 5_010, [-20, 0], false],
  ['the other process is even worse', 8_000, [8_000], false],
  ['peers confirm it against most processes', 0, [9_000, 9_000], false],
  ['two processes disagree without peers', undefined, [9_000], false],
  ['most processes agree on another time', undefined, [9_000, 9_100], true],
  ['all processes disagree', undefined, [9_000, -9_000], false],
  ['half of the processes have another time', undefined, [0, 9_000, 9_000], false],
])('judges a clock if %s', (_, aheadOfPeersMs, othersAheadMs, isWrong) => {
  expect(isClockWrong(aheadOfPeersMs, othersAheadMs, 5_000)).toBe(isWrong)
})

describe('an owner, which must yield if more processes fail to call it than succeed,', () => {
  const linked: OtherProcess = {
    ...{ id: 'z', hasShards: false, isOwner: false, mayBeReady: true, isYounger: true },
    ...{ isCallable: true, isMutual: true, reachesUs: true, missesUsLeases: 0, apartLeases: 0 },
  }
  const silent = { ...linked, isCallable: false, isMutual: false, reachesUs: false, apartLeases: 7 }
  const missing = { ...silent, isCallable: true, missesUsLeases: 7 }
  const own = { id: 'm', hasShards: true, isReady: true, isOutsider: false, ownerlessLeases: 0, canSucceed: () => true }

  it.each<[string, OtherProcess[], Partial<SeparationView<OtherProcess>>]>([
    ['yields to a process that cannot call it', [missing], {}],
    ['stays if as many can call it', [missing, linked], {}],
    ['stays if that process could not run the shards', [missing], { canSucceed: () => false }],
    ['stays beside any number of silent newcomers', [silent, silent], {}],
    ['yields to a silent newcomer if it is an outsider', [silent], { isOutsider: true }],
    ['stays beside an older outsider', [{ ...silent, isYounger: false }], { isOutsider: true }],
    ['yields to a silent owner with a lower id', [{ ...silent, id: 'a', isOwner: true }], {}],
    ['stays beside a silent owner with a higher id', [{ ...silent, isOwner: true }], {}],
    ['returns if nobody has taken its shards', [missing], { hasShards: false, ownerlessLeases: 4 }],
  ])('%s', (title, others, view) => {
    expect(separationOf({ ...own, others, ...view }).mustYield).toBe(title.startsWith('yields'))
  })
})
