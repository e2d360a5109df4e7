/** Says in an operator's words why a region's shards still wait for their peers. */
import { quoted } from '@sojourn/core/internal'
import { isRefusal, isWrongAnswer, type LinkStatus, NEEDS_SERVER, type ReplicaStatus } from '@sojourn/replica'
import { isLinkOpen } from '@sojourn/wire'

export type ShardProgress = Pick<ReplicaStatus, 'links' | 'phase'>

/** The not-ready reason of a restored region that has no peers. Only the operator can resolve it. */
export const RESTORED_WITHOUT_PEERS =
  'restored from a backup, and no peer can report what ended since. Run `sojourn end --all` to log everybody out, or accept ended sessions; ' +
  'then restart a server with restoredDangerouslyServeAtOnce. For an app, first restore into an empty location with --dangerously-serve-at-once'

/**
 * Returns one reason for each peer that shards wait for.
 * @param shards those that are not serving; undefined if that is unknown
 */
export const waitingReasons = (shards: readonly ShardProgress[] | undefined): string[] => {
  if (shards === undefined) return ['the other processes have not answered yet']
  const awaited = shards.flatMap(({ links }) => Object.entries(links).filter(([, link]) => link.isAwaited))
  if (awaited.length === 0) return shards.length > 0 ? [RESTORED_WITHOUT_PEERS] : []
  const phase = (['restored', 'filling'] as const).find((name) => shards.some((shard) => shard.phase === name))
  const linksTo = (peer: string) => awaited.flatMap(([name, link]) => (name === peer ? link : []))
  return [...new Set(awaited.map(([peer]) => peer))].map((peer) => describeWait(peer, linksTo(peer), phase))
}

/** Describes the wait for one peer, from the links of the shards that wait. */
export const describeWait = (peer: string, links: readonly LinkStatus[], phase: ShardProgress['phase']): string => {
  const name = quoted(peer)
  const open = links.filter(isLinkOpen)
  const commits = open.reduce((sum, { toReceive = 0 }) => sum + toReceive, 0)
  if (open.length > 0 && open.every(({ standing }) => standing === 'level'))
    return `catching up with ${name}, which is restored or being filled itself`
  if (open.some(({ standing }) => standing !== 'alone'))
    return `catching up with ${name}${commits ? `, ${commits} commits to come` : ''}`
  if (open.length > 0) return `cannot catch up with ${name}, because nothing arrives on the link`
  const refusal = links.map(refusalOf).find(Boolean)
  if (refusal) return `cannot catch up with ${name}, because ${refusal}`
  if (phase === 'restored' && links.some(({ via }) => via !== undefined))
    return `restored from a backup, and ${name} has not reported what ended since through its relay. If this lasts, check the relay's links and version`
  if (phase === 'restored') return `restored from a backup, and ${name} has not reported what ended since`
  return phase === 'filling' ? `catching up with ${name}, whose link is down` : `no link to ${name} yet`
}

/** Describes why a link fails although its address answers. */
export const refusalOf = (link: LinkStatus): string | undefined => {
  const { code, why = '' } = link.lastError ?? {}
  const remedy = /response: 40[13]/.test(why)
    ? "A proxy or firewall must allow this region's address"
    : 'A proxy must pass on the headers Upgrade and Connection'
  if (isWrongAnswer(link.lastError))
    return `its address answers, but not with a WebSocket (${why}). Check the address. ${remedy}`
  if (code === 'LINK_CLUSTER') return `several machines run as one region. ${NEEDS_SERVER}`
  return isRefusal(link.lastError) ? `the link is refused: ${code}` : undefined
}
