/** The disk writes of requests for sessions of 4.5 kB, with Sojourn's sweeps, LevelDB's compactions and Redis's rewrites. */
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
const REQUESTS_PER_SECOND = 3_000
const BATCH_REQUESTS = 150
/** The compactions that a sweep has caused may take this long after its end. */
const SWEEP_PAUSE_MS = 1_000
/** A sweep comes long before this many requests for each session. A small store needs as many as a usual one. */
const MAX_REQUESTS_PER_SESSION = 200
/** Redis's default for `auto-aof-rewrite-min-size`. */
const MIN_REWRITE_BYTES = 64 * 2 ** 20

/** Mixed requests of random users, or of users who come and go. */
type DiskLoad = 'mix' | 'visit'

/** The calls that age a store for each load, because they leave the same dead bodies as its logouts. */
const AGEING = { mix: 'replaceRandom', visit: 'replaceOldest' } as const

interface Figures {
  readonly requestBytes: number
  readonly sessionBytes: number
}

/** Repeats `send` for at least this long, and then until a sweep has just ended. Returns the number of requests. */
const throughSweep = async (api: Api, sessions: number, leastMs: number, send: (sent: number) => Promise<void>) => {
  const start = performance.now()
  let { sweptBytes } = await api.call('sweeps')
  let sweptAt = Number.NEGATIVE_INFINITY
  for (let sent = 0; sent < MAX_REQUESTS_PER_SESSION * Math.max(sessions, FULL.sessions);) {
    await send(sent)
    sent += BATCH_REQUESTS
    const sweeps = await api.call('sweeps')
    const now = performance.now()
    if (sweeps.isRunning || sweeps.sweptBytes > sweptBytes) sweptAt = now
    sweptBytes = sweeps.sweptBytes
    if (sweptAt >= start + leastMs && now >= sweptAt + SWEEP_PAUSE_MS) return sent
  }
  throw new Error('the store has not swept its bodies')
}

/** Sends requests at the fixed rate, as {@link throughSweep}. It calls `sample` about once a second. */
const sendThroughSweep = (api: Api, load: DiskLoad, sessions: number, leastMs: number, sample = () => {}) => {
  const start = performance.now()
  return throughSweep(api, sessions, leastMs, async (sent) => {
    if (sent % REQUESTS_PER_SECOND === 0) sample()
    await pause(Math.max(0, start + (1_000 * sent) / REQUESTS_PER_SECOND - performance.now()))
    await api.call('run', load, CALLERS, { count: BATCH_REQUESTS })
  })
}

/**
 * Fills a region, and replaces sessions until its first sweep. Then it counts from the end of that sweep to the end of
 * a later one, because requests would seem cheaper in between.
 */
const measureSojourn = async (run: Run, load: DiskLoad, sessions: number): Promise<Figures> => {
  const { diskMs } = run.plan
  const name = `sojourn-${load}-${sessions}`
  // Without a granularity, each renewal is written, as it is for a user who has paused.
  const api = await openApi(run, sojournIn(run, name, { session: { touchGranularity: 0 } }))
  await api.call('seedShoppers', sessions)
  run.say(`${sessions} sessions, ${load}: replacing sessions until the first sweep`)
  await throughSweep(api, sessions, 0, async () => {
    await api.call('run', AGEING[load], CALLERS, { count: BATCH_REQUESTS })
    // Sessions that are replaced at full speed would keep the sweep from ending.
    if ((await api.call('sweeps')).sweptBytes > 0) await pause(SWEEP_PAUSE_MS)
  })
  // Reads make LevelDB finish the compactions that the logins have left, which must not count.
  await api.call('run', 'read', CALLERS, { ms: diskMs / 6, count: sessions })
  await awaitDeferredWork([api], diskMs / 2)
  run.say(`${sessions} sessions, ${load}: counting until the end of a sweep`)
  const before = { bytes: writtenBytes(api.process), at: performance.now() }
  let peakBytes = 0
  const sent = await sendThroughSweep(api, load, sessions, diskMs, () => {
    peakBytes = Math.max(peakBytes, directoryBytes(join(run.directory, name)))
  })
  const requestBytes = (writtenBytes(api.process) - before.bytes) / sent
  run.say(
    `${sessions} sessions, ${load}: ${Math.round((1_000 * sent) / (performance.now() - before.at))} requests a second`,
  )
  await end(api.process)
  return { requestBytes, sessionBytes: peakBytes / sessions }
}

/**
 * Redis rewrites its file when it has doubled, which takes up to a million requests. So this measures one rewrite, and
 * charges each appended byte its share. The rate makes no difference to Redis.
 */
const measureRedis = async (run: Run, load: DiskLoad, sessions: number): Promise<Figures> => {
  const redis = await RedisServer.start(run, `redis-${load}-${sessions}`)
  await redis.stopRewrites()
  const api = await openApi(run, { kind: 'redis', port: redis.port })
  await api.call('seedShoppers', sessions)
  await redis.rewrite()
  const rewriteBytes = await redis.figure('aof_current_size')
  const { count } = await api.call('run', load, CALLERS, { count: run.plan.sessions })
  // During a slow sync, Redis holds appends back for up to two seconds.
  await until('Redis to write its file', async () => (await redis.figure('aof_buffer_length')) === 0)
  const appendedBytes = (await redis.figure('aof_current_size')) - rewriteBytes
  const rewrites = appendedBytes / Math.max(rewriteBytes, MIN_REWRITE_BYTES - rewriteBytes)
  await end(api.process)
  await end(redis.process)
  return { requestBytes: (appendedBytes + rewrites * rewriteBytes) / count, sessionBytes: rewriteBytes / sessions }
}

/** Returns the figures of each size. The stores run at the same time, because only their bytes count. */
const measureLoad = async (run: Run, load: DiskLoad) => {
  const sizes = SCALES.map((scale) => scale * run.plan.sessions)
  run.say(`${load}: creating sessions`)
  const [Redis, Sojourn] = await Promise.all([
    Promise.all(run.hasRedis ? sizes.map((sessions) => measureRedis(run, load, sessions)) : []),
    Promise.all(sizes.map((sessions) => measureSojourn(run, load, sessions))),
  ])
  return { Redis, Sojourn }
}

export const disk = async (run: Run): Promise<Table> => {
  const { sessions } = run.plan
  if (sessions !== FULL.sessions)
    run.note(
      `In this run, disk writes were measured among ${SCALES.map((scale) => scale * sessions).join(' and ')} sessions.`,
    )
  const mix = await measureLoad(run, 'mix')
  const visits = run.isHeadlines ? undefined : await measureLoad(run, 'visit')
  const rowsOf = (title: string, measured: typeof visits, figure: keyof Figures): Row[] =>
    SCALES.map((scale, index) => ({
      name: `${title}, among ${(scale * FULL.sessions).toLocaleString('en-US')} sessions`,
      unit: 'B',
      values: { Redis: measured?.Redis[index]?.[figure], Sojourn: measured?.Sojourn[index]?.[figure] },
    }))
  return {
    columns: ['Redis', 'Sojourn'],
    rows: [
      ...rowsOf('disk writes of a request', mix, 'requestBytes'),
      ...rowsOf('disk writes of a request with visits', visits, 'requestBytes'),
      ...rowsOf('disk space of a session', mix, 'sessionBytes'),
    ],
  }
}
