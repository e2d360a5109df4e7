/** Writes a replica's events to the server's log: link states, faults, moves and store conversions. */
import type { Clock, ErrorCode, StorageEngine } from '@sojourn/core/internal'
import type { Region } from '@sojourn/region'
import type { OwnShards } from '@sojourn/region/admin'
import { reportingLevelEngine } from '@sojourn/store'
import { isLinkOpen, type MoveStatus, moveText } from '@sojourn/wire'
import type { Logger } from './log.js'
import { LogThrottle } from './log-throttle.js'

/** The limit of logged changes per link and minute. A normal startup causes four or five. */
const LINK_CHANGES_PER_MINUTE = 10
/** A lower limit for a busy link that alternates between `live` and `lagging`, to save lines for `down` and `up`. */
const LAG_CHANGES_PER_MINUTE = 6

/** A refused link is a warning, unless two processes run as one region, which needs an operator. */
const levelOfRefusal = (code: string | undefined): 'warn' | 'error' => (code === 'LINK_REGION_TAKEN' ? 'error' : 'warn')

/** A fault is an error, except for differing options, with which regions continue to work. */
const levelOfFault = (code: ErrorCode): 'warn' | 'error' => (code === 'OPTIONS_DIFFER' ? 'warn' : 'error')

/** `update` logs the links that are up. Call it after changes that emit no event: startup, and losing a shard. */
export type ReplicaLog = LogThrottle & { readonly update: () => void }

/**
 * Logs link changes and faults until the replica closes. Refusals of unknown callers are not logged, because they could
 * fill the disk.
 * @example
 * const throttle = logReplica(replica, openLog('info', 'eu'), systemClock)
 */
export const logReplica = (
  replica: Pick<OwnShards, 'on' | 'status'> & { readonly shards?: number },
  log: Logger,
  clock: Clock,
): ReplicaLog => {
  const throttle = new LogThrottle(log, clock)
  /** The last logged state of each link. */
  const loggedStates = new Map<string, string>()
  const logMove = (peer: string, state: string, failure?: object): void => {
    const isLagState = state === 'live' || state === 'lagging'
    const lastState = loggedStates.get(peer)
    if (state === lastState) return
    // A link that is `live` or `lagging` is up, so make sure that the log says so first.
    if (isLagState && (lastState ?? 'down') === 'down') logMove(peer, 'up')
    loggedStates.set(peer, state)
    const line = { name: `link ${peer}`, body: { peer, ...failure }, message: `link ${state}` }
    const level = state === 'down' ? 'warn' : 'info'
    throttle.writeState({ ...line, level }, isLagState ? LAG_CHANGES_PER_MINUTE : LINK_CHANGES_PER_MINUTE)
  }
  /** Each shard has its own link to a peer. The region's status combines them, and reports the worst state. */
  const logCombinedStates = (): void => {
    for (const [peer, link] of Object.entries(replica.status().links)) if (isLinkOpen(link)) logMove(peer, link.state)
  }
  replica.on('link', ({ region: peer, state, code, reason, why }) => {
    const body = { peer, code, reason, why }
    if (state === 'unreachable') throttle.warn(`unreachable ${peer} ${reason}`, body, 'peer unreachable')
    else if (state === 'refused') {
      // The name comes from an unauthenticated caller, so only known peers are logged.
      if (!Object.hasOwn(replica.status().links, peer)) return
      throttle.write({ name: `refused ${peer} ${code}`, level: levelOfRefusal(code), body, message: 'link refused' })
    } else if (state === 'down') logMove(peer, state, body)
    else if (replica.shards === undefined || replica.shards === 1) logMove(peer, state)
    else logCombinedStates()
  })
  replica.on('fault', ({ code, message }) =>
    throttle.write({ name: `fault ${code}`, level: levelOfFault(code), body: { code }, message }),
  )
  return Object.assign(throttle, { update: logCombinedStates })
}

/** Logs a region's move to another storage location: each state, each reason to wait, and every ten percent. */
export const logMoves = (region: Region, log: Logger): void => {
  const logMove = (move: MoveStatus) => log[move.reasons.length > 0 ? 'warn' : 'info']({ move }, moveText(move))
  if (region.move) logMove(region.move)
  region.on('move', logMove)
}

/** The interval of progress lines while a store is converted, which takes long for a large one. */
const PROGRESS_INTERVAL_MS = 5_000

/** Returns the default storage engine, which here logs its conversion of a version 0.1.0 directory. */
export const createLoggingEngine = (log: Logger, clock: Clock): StorageEngine => {
  let loggedAt = Number.NEGATIVE_INFINITY
  return reportingLevelEngine(({ state, ...body }) => {
    const now = clock.monotonic()
    if (state === 'under way' && now - loggedAt < PROGRESS_INTERVAL_MS) return
    loggedAt = now
    if (state === 'begun') log.info(body, 'converting the store of version 0.1.0, which stays until that is done')
    else if (state === 'under way') log.info(body, 'converting the store')
    else if (body.corrupt > 0) log.warn(body, 'store converted; peers have to supply the corrupt records')
    else log.info(body, 'store converted; version 0.1.0 cannot open it again')
  })
}
