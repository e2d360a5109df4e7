/** The calls between the servers of one region, in addition to the calls that every process of a region answers. */
import { isSojournError, optionError } from '@sojourn/core/internal'
import { answerAsOwner, type OwnerRequest } from '@sojourn/protocols'
import type { Region } from '@sojourn/region'
import { type ProcessCalls, SHARD_CALLS, type WholeRegion } from '@sojourn/region/admin'
import type { Replica } from '@sojourn/replica'
import type { MemberEntry } from '@sojourn/wire'
import type { HistoryEntry } from '../activity/history.js'
import type { Config } from '../config/load.js'
import type { Logger } from '../log.js'

/** The calls to a whole server, rather than to one shard. Arguments and results are sent as JSON. */
export type ServerCalls = ProcessCalls & {
  /** Returns this server's history of session figures. */
  readonly history: () => readonly HistoryEntry[]
  /** Returns the server's address for clients: empty if it has none, and `null` until it is known. */
  readonly clients: () => string | null
  /** Merges the caller's member list, and returns the result. */
  readonly members: (entries: readonly MemberEntry[]) => readonly MemberEntry[]
  /** Starts re-encrypting the shards of this server. @throws INVALID_OPTION for a store without encryption */
  readonly rekey: () => void
}

/** Answers Redis and Memcached requests that another server has forwarded to the owner of their shard. */
const keyspace = (replica: Replica, _: unknown, requests: readonly OwnerRequest[]): Promise<unknown[]> =>
  Promise.all(requests.map((request) => answerAsOwner(replica, request)))

export const SERVER_SHARD_CALLS: typeof SHARD_CALLS & { keyspace: typeof keyspace } = { ...SHARD_CALLS, keyspace }

/** Makes these calls on the shards and processes of the region, wherever they run. */
export type ServerRegion = WholeRegion<ServerCalls, typeof SERVER_SHARD_CALLS>

/** Starts a rekey in the background, unless the same one is already running. The status shows its progress. */
export const rekeyShards = (
  region: Region,
  readKeys: Config['readKeys'],
  log: Pick<Logger, 'info' | 'error'>,
): void => {
  const keys = readKeys()
  if (keys === undefined)
    throw optionError(
      'encryptionKeys',
      'encryptionKeys is not set, so the store is not encrypted. Take a backup, and restore it with keys',
    )
  const isRunning = [...region.replicas.values()].some((replica) => {
    const { encryption } = replica.status()
    return encryption?.isRekeying && encryption.active === keys.active
  })
  if (isRunning) return
  log.info({ active: keys.active }, 'rekeying')
  region.rekey(keys).then(
    () => log.info({ active: keys.active }, 'rekeyed'),
    (error: unknown) => log.error({ why: isSojournError(error) ? error.message : String(error) }, 'rekey failed'),
  )
}
