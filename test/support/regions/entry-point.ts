/**
 * Lets the same tests run against each entry point of the session API: a replica, a sharded region or a client. The
 * variable SOJOURN_DOOR selects it.
 */
import { connect } from '@sojourn/client'
import { CALL_NAMES, type SyncSessionCalls } from '@sojourn/core/internal'
import { listenForClients, type TokenBook } from '@sojourn/gateway'
import { openReplica, type Replica, type ReplicaOptions } from '@sojourn/replica'
import { openMember } from './member.js'

/** Accepts every token, with the admin scope. */
export const ANYBODY: TokenBook = { check: () => ({ name: 'anybody', scope: 'admin' }) }

/** The synchronous calls, which a client does not have. */
const AT_ONCE: readonly (keyof SyncSessionCalls)[] = ['getNow', 'touchNow', 'replaceNow']

/** How tests reach the session API, by the project of vitest.config.ts. */
const { SOJOURN_DOOR } = process.env

/** The protocols by which clients reach a server, by the projects of vitest.config.ts. */
const PROTOCOLS: { readonly [door: string]: string } = { client: 'ws', fetch: 'http' }
const protocol = PROTOCOLS[SOJOURN_DOOR ?? '']

/** True if tests call the replica directly. In the projects `client` and `fetch` of vitest.config.ts, they use a client. */
export const isEmbedded = protocol === undefined

/** True if several shards hold the sessions. */
export const isSharded = SOJOURN_DOOR === 'region'

/** Opens a replica, or a region in its place, and returns what tests call. */
export const openDoor = async (options: ReplicaOptions): Promise<Replica> =>
  SOJOURN_DOOR === 'region' || SOJOURN_DOOR === 'neighbour'
    ? openMember(options, SOJOURN_DOOR === 'neighbour')
    : door(await openReplica(options))

/** The object that tests call: the replica, or the replica with the session API of a client connected to it. */
export const door = async (replica: Replica): Promise<Replica> => {
  if (isEmbedded) return replica
  const listener = await listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 } })
  const client = await connect({ url: `${protocol}://127.0.0.1:${listener.address.port}`, timeout: '60s' })
  // Over `fetch`, a client knows the lifetimes from the first answer on.
  await client.ready()
  const close = async () => {
    await client.close()
    await listener.close()
    await replica.close()
  }
  const calls = new Map<string | symbol, unknown>([
    ...CALL_NAMES.map((name) => [name, client[name].bind(client)] as const),
    ['lifetimes', () => client.lifetimes()],
    ...AT_ONCE.map((name) => [name, undefined] as const),
    ['close', close],
    [Symbol.asyncDispose, close],
  ])
  return new Proxy(replica, {
    get(target, name) {
      if (calls.has(name)) return calls.get(name)
      const value: unknown = Reflect.get(target, name, target)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
