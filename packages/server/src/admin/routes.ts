/** The handlers of the admin routes. */
import { type Clock, type EndReceipt, type SessionApi, systemRandom, VERSION } from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'
import { ADMIN_END_REASON, type AdminAnswer, type AdminRequest, type AdminStatus, shardOf } from '@sojourn/wire'
import type { Registry } from 'prom-client'
import type { ActivityPart } from '../activity/part.js'
import { encodeBackup } from '../backup/format.js'
import { BackupSeal } from '../backup/sealing.js'
import type { Config } from '../config/load.js'
import { toldOf, withFormerMetrics } from '../deprecated.js'
import type { Logger } from '../log.js'
import type { Regions } from '../members/regions.js'
import type { ServerCalls } from '../shards/server-calls.js'
import { shardOfSlice } from '../shards/shard-calls.js'
import type { WholeRegion } from '../shards/whole-region.js'
import type { AdminCaller, AdminHandlers } from './calls.js'
import { regionsFor, verifyCluster } from './cluster.js'
import { endAllInLines } from './end-all.js'
import { replayEvents, streamEvents } from './events.js'
import { liveUpdates } from './live.js'
import { receiptInLines } from './receipt.js'
import { recentSessions } from './recent.js'
import { regionStatus } from './region-status.js'

export interface AdminHost {
  readonly config: Config
  readonly whole: WholeRegion<ServerCalls>
  readonly sessions: SessionApi
  readonly regions: Regions
  readonly activity: ActivityPart
  readonly registry: Registry
  /** The certificates of the listener, which also serve for requests to other regions. */
  readonly tls: TlsFiles
  readonly clock: Clock
  /** The status of this server. */
  readonly status: () => AdminStatus
  readonly log: Pick<Logger, 'info' | 'error'>
}

export const adminHandlers = (host: AdminHost): AdminHandlers => {
  const { whole, sessions, regions, activity, registry, clock } = host
  const { region, consistency, console } = host.config.settings
  const shards = () => whole.onShards('status', [])
  const cluster = (caller: AdminCaller) =>
    regionsFor({ region, handlers, members: regions.members.list(), tls: host.tls.credentials }, caller)
  const handlers: AdminHandlers = {
    livez: () => ({ text: 'ok\n' }),
    readyz: () => {
      const { ready, reasons } = host.status()
      return ready ? { text: 'ok\n' } : { status: 503, text: `${reasons.join('\n')}\n` }
    },
    metrics: async () => ({ type: registry.contentType, text: withFormerMetrics(await registry.metrics()) }),
    status: () => regionStatus(host.status(), whole),
    activity: ({ after }) => activity.after(after),
    history: () => activity.lastDay(),
    live: (_, caller) => liveUpdates(() => cluster(caller), caller, clock),
    inspect: async ({ handle }) => {
      const shard = shardOf(handle, whole.count)
      return (await whole.onShards('inspect', [handle, console.showData], [shard])).get(shard)!
    },
    session: (request) => callSession(sessions, request),
    sessions: ({ subject }) => sessions.sessionsOf(subject),
    recent: (request) => recentSessions(whole, request),
    end: (request) => endSessions(sessions, request),
    endAll: (request) =>
      endAllInLines({ region, shards, sessions, clock, receiptWaitMs: consistency.timeout }, request),
    receipt: ({ waitMs = 0 }) => receiptInLines({ region, shards, clock }, waitMs),
    verify: (request, caller) => verifyCluster(cluster(caller), request, clock),
    digests: async ({ asOf = clock.now() }) => {
      const digests = [...(await whole.onShards('digests', [asOf])).values()].flat()
      const slices = digests.sort((a, b) => a.slice - b.slice).map(({ records, digest }) => ({ records, digest }))
      return { region, asOf, slices }
    },
    versions: async ({ slice, asOf }) => {
      const [versions] = (await whole.onShards('versions', [slice, asOf], [shardOfSlice(slice, whole.count)])).values()
      return { versions: versions! }
    },
    events: (request, stream) => streamEvents({ ...host, region }, request, stream),
    replay: (request) => replayEvents({ ...host, region }, request),
    repair: async () => {
      await whole.onShards('repair', [])
      return {}
    },
    rekey: async () => {
      await whole.onServers('rekey')
      return {}
    },
    backup: (request) => backUp(host, request),
    members: (request) => changeMembers(regions, request),
  }
  return handlers
}

const changeMembers = async (regions: Regions, request: AdminRequest<'members'>): Promise<AdminAnswer<'members'>> => {
  const { members } = regions
  let changed = true
  if (request.call === 'add') {
    if (request.check) await regions.reach(request.region, request.url, request.admin)
    members.add(request.region, request.url, request.admin)
  } else changed = members.remove(request.region)
  const notified = await regions.sendAll()
  return { changed, members: members.list(), notified, told: toldOf(notified) }
}

const backUp = async (host: AdminHost, { seal: wanted = 'ring' }: AdminRequest<'backup'>) => {
  const { config, whole, clock, log } = host
  const about = { region: config.settings.region, takenAt: clock.now(), version: VERSION }
  const keys = config.readKeys()
  if (keys !== undefined && wanted === 'none')
    log.info({}, 'an encrypted store is backed up without the seal of its ring')
  const seal = keys && wanted === 'ring' ? await BackupSeal.begin(keys, systemRandom, about) : undefined
  return { stream: encodeBackup({ ...about, ...(whole.count > 1 && { shards: whole.count }) }, whole.rows(), seal) }
}

const callSession = async (
  sessions: SessionApi,
  { call, id, level, reason = ADMIN_END_REASON }: AdminRequest<'session'>,
): Promise<AdminAnswer<'session'>> => {
  const write = level !== undefined && { write: level }
  if (call === 'end') return { found: await sessions.end(id, { ...write, reason }) }
  const session =
    call === 'get'
      ? await sessions.get(id, level === undefined ? {} : { read: level })
      : await sessions.touch(id, { ...write })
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
