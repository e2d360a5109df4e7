/** `sojourn serve` beside Redis: behind express-session, and through its Redis-compatible endpoint. */
import { App, compareApps, memoryRows, redisApps } from '../app.js'
import { besideRun, type Run } from '../plan.js'
import { besideOf, type Row, type Table } from '../results.js'
import { outputOf, RENEWAL_FLAGS, RedisServer, startSojourn } from '../servers.js'
import { SESSION_BYTES } from '../session-data.js'
import { type Contender, eachColumn, mapColumns, perSecond, type Round, takeTurns } from '../turns.js'

const CONNECTIONS = 50
const MAX_KEYS = 8_000
/** Random writes that reach nearly every key, so that reads find them. */
const WRITES_PER_KEY = 5

/** Each value differs from the previous one, because Sojourn would not store an equal one. */
const SET = ['SET', 'sess:__rand_int__', '__rand_int__'.padEnd(SESSION_BYTES, '.'), 'EX', '1800']
const GET = ['GET', 'sess:__rand_int__']

const LOADS = {
  '`SET`': SET,
  '`GET`': GET,
  '`SET`, pipelines of 16': ['-P', '16', ...SET],
}

/** The least requests of a round: two pipelines on each connection. */
const MIN_REQUESTS = 2 * 16 * CONNECTIONS

interface Port {
  /** The arguments of redis-benchmark that reach it. */
  readonly address: readonly string[]
  readonly processes: Contender['processes']
}

/** redis-benchmark fails if a reply is an error. */
const benchmark = async ({ address }: Port, keys: number, count: number, load: readonly string[]): Promise<Round> => {
  const sizes = ['-c', CONNECTIONS, '-r', keys, '-n', count].map(String)
  const csv = await outputOf('redis-benchmark', ['--csv', '-h', '127.0.0.1', ...address, ...sizes, ...load])
  const rate = Number(csv.split('\n').at(-1)!.split('","')[1])
  if (Number.isNaN(rate)) throw new Error(`redis-benchmark gave no rate: ${csv}`)
  // Its clock has whole milliseconds.
  return { count, ms: Math.max(1, (1_000 * count) / rate) }
}

/** redis-benchmark takes a number of requests, not a time. So each round is sized by the rate of the previous one. */
const contenderOf = (port: Port, keys: number, load: readonly string[]): Contender => {
  let rate: number | undefined
  return {
    processes: port.processes,
    async play(ms) {
      rate ??= perSecond(await benchmark(port, keys, MIN_REQUESTS, load))
      const round = await benchmark(port, keys, Math.max(MIN_REQUESTS, Math.round((rate * ms) / 1_000)), load)
      rate = perSecond(round)
      return round
    },
  }
}

const startApp = async (run: Run): Promise<App> => {
  const { child, url, token } = await startSojourn(run, 'server', RENEWAL_FLAGS)
  return new App(run, { kind: 'server', url, token }, child)
}

const startEndpoint = async (run: Run): Promise<Port> => {
  const { child, token, redisPort } = await startSojourn(run, 'endpoint')
  return { address: ['-p', String(redisPort), '-a', token], processes: [child] }
}

export const server = async (run: Run): Promise<Table> => {
  const redis = run.hasRedis ? await RedisServer.start(run) : undefined
  const checkouts = { Sojourn: run, [besideOf('Sojourn')]: besideRun(run) }
  const apps = { ...(await redisApps(run, 'Redis')), ...(await eachColumn(checkouts, startApp)) }
  const loads = ['mixed requests', 'reads of 64 users', 'writes of 64 users', 'cart edits of 64 users'] as const
  const rows: Row[] = (await compareApps(run, apps, { title: 'Express', workers: 1, loads })).map(({ row }) => row)
  rows.push(...memoryRows('Express', apps))
  // redis-benchmark comes with Redis.
  if (redis) {
    const ports = {
      Redis: { address: ['-p', String(redis.port)], processes: [redis] },
      ...(await eachColumn(checkouts, startEndpoint)),
    }
    const keys = Math.min(MAX_KEYS, run.plan.sessions)
    await eachColumn<Port, Round>(ports, (port) => benchmark(port, keys, WRITES_PER_KEY * keys, SET))
    for (const [name, load] of Object.entries(LOADS)) {
      const contenders = mapColumns<Port, Contender>(ports, (port) => contenderOf(port, keys, load))
      rows.push((await takeTurns(run, `Redis endpoint: ${name}`, contenders, run.plan.apiRoundMs)).row)
    }
  }
  return { columns: ['Redis', 'Sojourn'], rows }
}
