/** The disk writes of requests for sessions of 4.5 kB, with LevelDB's compactions and Redis's rewrites. */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type Api, openApi, sojournIn } from '../api.js'
import { end } from '../child.js'
import { awaitDeferredWork } from '../deferred-work.js'
import { directoryBytes, writtenBytes } from '../footprint.js'
import { CALLERS, FULL, type Run } from '../plan.js'
import type { Row, Table } from '../results.js'
import { RedisServer } from '../servers.js'
import { until } from '../until.js'

/** The sizes of the stores, as multiples of the plan's sessions. */
const SCALES = [1, 10]
/** The rate is fixed, because a store at its limit postpones compactions, and so writes less for a request. */
const REQUESTS_PER_SECOND = 1_000
const BATCH_REQUESTS = 50
/** The headlines count for this share of the time, so that `npm run bench` stays within ten minutes. */
const HEADLINE_SHARE = 3 / 4
/** Redis's default for `auto-aof-rewrite-min-size`. */
const MIN_REWRITE_BYTES = 64 * 2 ** 20

/** Mixed requests of random users, or of users who come and go. */
type DiskLoad = 'mix' | 'visit'

interface Figures {
  readonly requestBytes: number
  readonly visitBytes: number | undefined
  readonly sessionBytes: number
}

/** Sends requests at the fixed rate, and returns their number. */
const sendFor = async (api: Api, load: DiskLoad, ms: number): Promise<number> => {
  const start = performance.now()
  let sent = 0
  while (performance.now() - start < ms) {
    sent += (await api.call('run', load, CALLERS, { count: BATCH_REQUESTS })).count
    await pause(Math.max(0, start + (1_000 * sent) / REQUESTS_PER_SECOND - performance.now()))
  }
  return sent
}

/** Fills a region, and returns the function that measures it. */
const prepareSojourn = async (run: Run, sessions: number): Promise<() => Promise<Figures>> => {
  const diskMs = run.plan.diskMs * (run.isHeadlines ? HEADLINE_SHARE : 1)
  const name = `sojourn-${sessions}`
  // Without a granularity, each renewal is written, as it is for a user who has paused.
  const api = await openApi(run, sojournIn(run, name, { session: { touchGranularity: 0 } }))
  await api.call('seedShoppers', sessions)
  const bytesOf = async (load: DiskLoad) => {
    // After this warm-up, about as much work is pending at the start of the count as at its end.
    await sendFor(api, load, diskMs / 4)
    run.say(`${sessions} sessions, ${load}: counting for ${diskMs / 1_000} s`)
    const before = writtenBytes(api.process)
    const sent = await sendFor(api, load, diskMs)
    run.say(`${sessions} sessions, ${load}: ${Math.round((1_000 * sent) / diskMs)} requests a second`)
    return (writtenBytes(api.process) - before) / sent
  }
  return async () => {
    // Reads make LevelDB finish the compactions that the logins have left, which must not count.
    await api.call('run', 'read', CALLERS, { ms: diskMs / 6, count: sessions })
    await awaitDeferredWork([api], diskMs / 2)
    const requestBytes = await bytesOf('mix')
    const sessionBytes = directoryBytes(join(run.directory, name)) / sessions
    const visitBytes = run.isHeadlines ? undefined : await bytesOf('visit')
    await end(api.process)
    return { requestBytes, visitBytes, sessionBytes }
  }
}

/**
 * Redis rewrites its file when it has doubled, which takes up to a million requests. So this measures one rewrite, and
 * charges each appended byte its share. The rate makes no difference to Redis.
 */
const measureRedis = async (run: Run, sessions: number): Promise<Figures> => {
  const redis = await RedisServer.start(run, `redis-${sessions}`)
  await redis.stopRewrites()
  const api = await openApi(run, { kind: 'redis', port: redis.port })
  await api.call('seedShoppers', sessions)
  await redis.rewrite()
  const rewriteBytes = await redis.figure('aof_current_size')
  const bytesOf = async (load: DiskLoad) => {
    const before = await redis.figure('aof_current_size')
    const { count } = await api.call('run', load, CALLERS, { count: run.plan.sessions })
    // During a slow sync, Redis holds appends back for up to two seconds.
    await until('Redis to write its file', async () => (await redis.figure('aof_buffer_length')) === 0)
    const appendedBytes = (await redis.figure('aof_current_size')) - before
    const rewrites = appendedBytes / Math.max(rewriteBytes, MIN_REWRITE_BYTES - rewriteBytes)
    return (appendedBytes + rewrites * rewriteBytes) / count
  }
  const requestBytes = await bytesOf('mix')
  const visitBytes = run.isHeadlines ? undefined : await bytesOf('visit')
  await end(api.process)
  await end(redis.process)
  return { requestBytes, visitBytes, sessionBytes: rewriteBytes / sessions }
}

/** The stores run at the same time, because only their bytes count. */
export const disk = async (run: Run): Promise<Table> => {
  const sizes = SCALES.map((scale) => scale * run.plan.sessions)
  if (run.plan.sessions !== FULL.sessions)
    run.note(`In this run, disk writes were measured among ${sizes.join(' and ')} sessions.`)
  run.say('creating sessions')
  const [ofRedis, prepared] = await Promise.all([
    Promise.all(run.hasRedis ? sizes.map((sessions) => measureRedis(run, sessions)) : []),
    Promise.all(sizes.map((sessions) => prepareSojourn(run, sessions))),
  ])
  run.say('warming up')
  const ofSojourn = await Promise.all(prepared.map((measure) => measure()))
  const rowsOf = (title: string, figure: keyof Figures): Row[] =>
    SCALES.map((scale, index) => ({
      name: `${title}, among ${(scale * FULL.sessions).toLocaleString('en-US')} sessions`,
      unit: 'B',
      values: { Redis: ofRedis[index]?.[figure], Sojourn: ofSojourn[index]![figure] },
    }))
  return {
    columns: ['Redis', 'Sojourn'],
    rows: [
      ...rowsOf('disk writes of a request', 'requestBytes'),
      ...rowsOf('disk writes of a request with visits', 'visitBytes'),
      ...rowsOf('disk space of a session', 'sessionBytes'),
    ],
  }
}
