/** A store full of sessions and a copy of it, behind one interface: two regions of Sojourn, or Redis and a replica. */
import { join } from 'node:path'
import { Child, end } from './child.js'
import type { LinkMethods, SessionName } from './link-process.js'
import type { Run } from './plan.js'
import { RedisServer } from './servers.js'
import { until } from './until.js'

export type LinkEnd = Child<LinkMethods>

export interface Receiver {
  readonly calls: LinkEnd
  /** Links it with the sender, which it reaches at this port. */
  join(port: number): Promise<unknown>
  /** The sender's writes that it lacks; infinite without a link. */
  backlog(): Promise<number>
  cpuMs(): Promise<number>
  close(): Promise<void>
}

export interface Sender {
  readonly kind: 'sojourn' | 'redis'
  readonly calls: LinkEnd
  readonly port: number
  /** Sessions that no other write touches. Their users take them from this list. */
  readonly spare: SessionName[]
  /** Starts an empty store, which is not linked yet. Close it before you start the next. */
  newReceiver(): Promise<Receiver>
  cpuMs(): Promise<number>
}

const SECRET = 'the same secret in all regions'
const SPARE_EVERY = 5
/** A write to Redis replicates the whole session. */
const REDIS_WRITE_BYTES = 4_600

const newEnd = (run: Run): LinkEnd => new Child<LinkMethods>(run, './link-process.js')

export const sojournSender = async (run: Run, name: string, checkout: string): Promise<Sender> => {
  const optionsOf = (region: string) => {
    const location = join(run.directory, `${name}-${region}`)
    return { region, location, secret: SECRET, expectEmpty: true }
  }
  const loadedEnd = async () => {
    const calls = newEnd(run)
    await calls.call('load', checkout, optionsOf('scratch'))
    return calls
  }
  const sender = await loadedEnd()
  const port = (await sender.call('openSojourn', { ...optionsOf('eu'), listen: { port: 0 } }))!
  const spare = await sender.call('seed', run.plan.sessions, SPARE_EVERY)
  let receiverCount = 0
  const newReceiver = async (): Promise<Receiver> => {
    const region = `us${++receiverCount}`
    const calls = await loadedEnd()
    await sender.call('addPeer', region)
    return {
      calls,
      join: (at) => calls.call('openSojourn', { ...optionsOf(region), peers: { eu: `ws://127.0.0.1:${at}` } }),
      backlog: () => sender.call('unackedBy', region),
      cpuMs: () => calls.cpuMs(),
      async close() {
        await end(calls.process)
        await sender.call('removePeer', region)
      },
    }
  }
  return { kind: 'sojourn', calls: sender, port, spare, newReceiver, cpuMs: () => sender.cpuMs() }
}

/** Includes the processes that Redis forks to write a copy, which count only once they have ended. */
const cpuMsWithForks = async (server: RedisServer): Promise<number> => {
  const forks = ['rdb_bgsave_in_progress', 'aof_rewrite_in_progress', 'aof_rewrite_scheduled']
  await until("Redis's forks to end", async () => (await server.figure(...forks)) === 0)
  return server.cpuMs()
}

const offsetOf = (info: string): number => Number(/^master_repl_offset:(\d+)/m.exec(info)?.[1])

export const redisSender = async (run: Run): Promise<Sender> => {
  const start = async (name: string) => {
    const server = await RedisServer.start(run, name)
    const calls = newEnd(run)
    await calls.call('openRedis', server.port)
    return { server, calls }
  }
  const primary = await start('primary')
  const spare = await primary.calls.call('seed', run.plan.sessions, SPARE_EVERY)
  let receiverCount = 0
  const newReceiver = async (): Promise<Receiver> => {
    const { server, calls } = await start(`replica-${++receiverCount}`)
    return {
      calls,
      join: (port) => calls.call('replicate', port),
      async backlog() {
        const info = await calls.call('replicationInfo')
        if (!info.includes('master_link_status:up')) return Number.POSITIVE_INFINITY
        return (offsetOf(await primary.calls.call('replicationInfo')) - offsetOf(info)) / REDIS_WRITE_BYTES
      },
      cpuMs: () => cpuMsWithForks(server),
      async close() {
        await end(calls.process)
        await end(server.process)
      },
    }
  }
  const { calls, server } = primary
  return { kind: 'redis', calls, port: server.port, spare, newReceiver, cpuMs: () => cpuMsWithForks(server) }
}
