/** Reads of Better Auth's storage in two instances on PostgreSQL, beside reads of sessions and of Redis. */
import { type Caller, compareCalls, openApi, sojournIn } from '../api.js'
import type { ApiStore } from '../api-process.js'
import { CALLERS, type Run } from '../plan.js'
import type { Table } from '../results.js'
import { RedisServer, startPostgres } from '../servers.js'
import { cpuRow } from '../turns.js'

const COLUMNS = ['Redis', 'a session', 'a key']
/** The share of the plan's sessions that each store gets. */
const SESSIONS_SHARE = 0.1

export const keys = async (run: Run): Promise<Table> => {
  const url = await startPostgres(run)
  if (url === undefined) {
    run.note('Skipped: PostgreSQL is not installed.')
    return { columns: COLUMNS, rows: [] }
  }
  const filled = async (store: ApiStore, other: Caller[1]): Promise<Caller> => {
    const api = await openApi(run, store)
    // With chosen ids, the sessions are spread over both instances, as keys are.
    await api.call('seedNumbered', run.plan.sessions * SESSIONS_SHARE)
    await api.call('run', 'read', CALLERS, { ms: run.plan.warmUpMs })
    return [api, other]
  }
  const twoInstances = async (name: 'sessions' | 'keys') => {
    const options = {
      location: `${url}&prefix=${name}_`,
      secret: 'a secret of the benchmark',
      processes: { host: '127.0.0.1' },
    }
    const store = { ...sojournIn(run, name, options), hasKeys: name === 'keys' }
    return filled(store, await openApi(run, store))
  }
  run.say('creating sessions')
  const redis = run.hasRedis ? await RedisServer.start(run) : undefined
  const stores = {
    Redis: redis && (await filled({ kind: 'redis', port: redis.port }, redis)),
    'a session': await twoInstances('sessions'),
    'a key': await twoInstances('keys'),
  }
  return {
    columns: COLUMNS,
    rows: [cpuRow('CPU of a read', await compareCalls(run, 'reads', stores, ['read', CALLERS]))],
  }
}
