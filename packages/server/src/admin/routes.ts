/**
 * The handlers of the admin API, independent of HTTP. Two hosts run them: a server, behind its admin listener, and a
 * CLI command that attaches to a region with `--location`.
 */
import {
  type EndReceipt,
  hasHandleForm,
  pause,
  refuseOption,
  type SessionApi,
  systemRandom,
  VERSION,
} from '@sojourn/core/internal'
import type { ArchiveEntry, FindOptions } from '@sojourn/events'
import {
  joinActivities,
  type ProcessCalls,
  type ShardCaller,
  shardOfSlice,
  type WholeRegion,
} from '@sojourn/region/admin'
import { type Encryption, keyRefused } from '@sojourn/store/keys'
import { ADMIN_END_REASON, type AdminAnswer, type AdminRequest, type Inspection, shardOf } from '@sojourn/wire'
import { BackupCipher } from '../backup/cipher.js'
import { encodeBackup } from '../backup/format.js'
import type { AdminCaller, AdminHandlers } from './calls.js'
import { streamLiveUpdates, verifyCluster } from './cluster.js'
import type { RegionTarget } from './compare.js'
import { replayEvents, streamEvents } from './events.js'
import { type ReceiptHost, streamEndAll, streamReceipt } from './receipt.js'
import { listRecentSessions } from './recent.js'

/** How long `inspect` waits for the archive, before it answers without the user of an ended session. */
const ARCHIVE_WAIT_MS = 1_000
/** An archive has the first end that reached it. The store has the earliest, which may be a concurrent one. */
const ARCHIVE_WINDOW_MS = 3_600_000

export interface AdminHost extends ReceiptHost {
  /** Reaches all shards and processes of the region, wherever they run. */
  readonly wholeRegion: ShardCaller & Pick<WholeRegion<Pick<ProcessCalls, 'activity'>>, 'onProcesses'>
  /** The fields of session data that `inspect` may show. */
  readonly showData: readonly string[]
  /** Returns true if the region's apps record no users. */
  readonly lacksSubjects: () => Promise<boolean>
  /** Searches the archive. Without one, it returns null or fails. */
  readonly findArchived: (options: FindOptions) => Promise<readonly ArchiveEntry[] | null>
  /** Reads the key ring, which encrypts backups. */
  readonly readKeys: () => Encryption | undefined
  /** Returns clients for the other regions that use this caller's credentials. */
  readonly otherRegions: (caller: AdminCaller) => readonly RegionTarget[]
  readonly log: { info(fields: object, message: string): void }
}

/** The handlers that differ between the two hosts. */
export type HostHandlers = Pick<
  AdminHandlers,
  'livez' | 'readyz' | 'metrics' | 'status' | 'history' | 'rekey' | 'members'
>

export const createAdminHandlers = (host: AdminHost, hostHandlers: HostHandlers): AdminHandlers => {
  const { region, wholeRegion, sessions, clock } = host
  // This region comes first, and is called in process.
  const allRegions = (caller: AdminCaller): RegionTarget[] => [
    { region, client: { ask: async (name, request) => handlers[name](request, caller) as never } },
    ...host.otherRegions(caller),
  ]
  const handlers: AdminHandlers = {
    ...hostHandlers,
    activity: ({ after }) => activityAfter(host, after),
    live: (_, caller) => streamLiveUpdates(() => allRegions(caller), caller, clock),
    inspect: (request) => inspectSession(host, request),
    session: (request) => callSession(sessions, request),
    sessions: ({ subject }) => sessions.sessionsOf(subject),
    recent: async (request) => ({
      ...(await listRecentSessions(wholeRegion, request)),
      ...((await host.lacksSubjects()) && { lacksSubjects: true }),
    }),
    end: (request) => endSessions(sessions, request),
    endAll: (request) => streamEndAll(host, request),
    receipt: ({ waitMs = 0 }) => streamReceipt(host, waitMs),
    verify: (request, caller) => verifyCluster(allRegions(caller), request, clock),
    digests: async ({ asOf = clock.now() }) => {
      const digests = [...(await wholeRegion.onShards('digests', [asOf])).values()].flat()
      const slices = digests.sort((a, b) => a.slice - b.slice).map(({ records, digest }) => ({ records, digest }))
      return { region, asOf, slices }
    },
    versions: async ({ slice, asOf }) => {
      const shard = shardOfSlice(slice, wholeRegion.shardCount)
      const [versions] = (await wholeRegion.onShards('versions', [slice, asOf], [shard])).values()
      return { versions: versions! }
    },
    events: (request, stream) => streamEvents(host, request, stream),
    replay: (request) => replayEvents(host, request),
    repair: async () => {
      await wholeRegion.onShards('repair', [])
      return {}
    },
    backup: (request) => backUp(host, request),
  }
  return handlers
}

const activityAfter = async ({ wholeRegion }: AdminHost, sampledAt = 0) =>
  joinActivities([...(await wholeRegion.onProcesses('activity', sampledAt)).values()])

/** Adds the user and device to an ended session. Its tombstone has neither, but an archive may. */
const withArchivedLogin = async ({ findArchived, clock }: AdminHost, handle: string, session: Inspection) => {
  if (session.state !== 'ended' || session.createdAt !== undefined) return session
  const [since, until] = [0, ARCHIVE_WINDOW_MS].map((ms) => new Date(session.endedAt! + ms))
  const timeout = pause(clock, ARCHIVE_WAIT_MS)
  const finding = findArchived({ handle, since, until, limit: 1 }).catch(() => null)
  const [entry] = (await Promise.race([finding, timeout.over]).finally(timeout.end)) ?? []
  return entry ? { ...session, subject: entry.subject, device: entry.device } : session
}

/** @throws INVALID_OPTION if several handles begin with the given digits */
const inspectSession = async (
  host: AdminHost,
  { handle: digits, secretHash }: AdminRequest<'inspect'>,
): Promise<AdminAnswer<'inspect'>> => {
  const { wholeRegion, showData } = host
  const shard = shardOf(digits, wholeRegion.shardCount)
  const inspect = async (handle: string) => {
    const answers = await wholeRegion.onShards('inspect', [handle, showData, secretHash], [shard])
    return withArchivedLogin(host, handle, answers.get(shard)!)
  }
  if (hasHandleForm(digits)) return inspect(digits)
  const [handle, another] = (await wholeRegion.onShards('handles', [digits], [shard])).get(shard)!
  if (another) refuseOption('handle', 'several handles begin with these digits. Give more of them')
  return handle === undefined ? { state: 'unknown' } : { handle, ...(await inspect(handle)) }
}

const backUp = async (host: AdminHost, { seal: encryptionMode = 'ring', corrupt }: AdminRequest<'backup'>) => {
  const { region, wholeRegion, clock, log } = host
  const source = { region, takenAt: clock.now(), version: VERSION }
  const keys = host.readKeys()
  // Check the keys before the stream starts, while an error can still get an error response.
  const statuses = [...(await wholeRegion.onShards('status', [])).values()]
  const isEncrypted = statuses.some(({ encryption }) => encryption)
  if (isEncrypted && encryptionMode === 'none')
    log.info({}, 'an encrypted store is backed up without encryption by its key ring')
  else if (isEncrypted && keys === undefined) throw keyRefused('the region is encrypted, so its backup needs the keys')
  const cipher = keys && encryptionMode === 'ring' ? await BackupCipher.create(keys, systemRandom, source) : undefined
  const shardCount = statuses.length
  const rows = wholeRegion.rows(shardCount, corrupt === 'skip')
  return { stream: encodeBackup({ ...source, ...(shardCount > 1 && { shards: shardCount }) }, rows, cipher) }
}

const callSession = async (
  sessions: SessionApi,
  { call, id, level, reason = ADMIN_END_REASON }: AdminRequest<'session'>,
): Promise<AdminAnswer<'session'>> => {
  if (call === 'end') return { found: await sessions.end(id, { write: level, reason }) }
  const session = call === 'get' ? await sessions.get(id, { read: level }) : await sessions.touch(id, { write: level })
  if (session === undefined) return { found: false }
  const { data, createdAt, expiresAt, handle, lastUsedAt, subject, device, auth } = session
  return { found: true, session: { data, createdAt, expiresAt, handle, lastUsedAt, subject, device, auth } }
}

const endSessions = (sessions: SessionApi, request: AdminRequest<'end'>): Promise<EndReceipt> => {
  const { write, reason = ADMIN_END_REASON } = request
  const options = { write, reason }
  return request.call === 'handle'
    ? sessions.endHandle(request.handle, options)
    : sessions.endSubject(request.subject, { ...options, except: request.except })
}
