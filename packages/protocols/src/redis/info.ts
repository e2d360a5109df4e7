/** Implements Redis's `INFO` command, with the fields that client libraries and redis_exporter read. */
import { pause, VERSION } from '@sojourn/core/internal'
import type { Keyspace } from '../keyspace/keyspace.js'
import type { RedisCall } from './command.js'
import type { RespReply } from './replies.js'

/** The version that the server reports. Clients use it to decide which commands to send. */
export const REDIS_VERSION = '7.0.0'
/** Clients send `INFO` when they connect, so counting keys must not wait for a shard that has no owner. */
const COUNT_TIMEOUT_MS = 500
const ALL_SECTIONS = ['all', 'default', 'everything']

type Fields = { readonly [name: string]: string | number }

/** Reports all sessions under `db0`, because they are not counted per database. Every session has an expiry. */
const keyspaceSection = async ({ sessions, clock }: Keyspace): Promise<Fields> => {
  const timeout = pause(clock, COUNT_TIMEOUT_MS)
  const keyCount = await Promise.race([sessions.count().catch(() => 0), timeout.over]).finally(timeout.end)
  return keyCount ? { db0: `keys=${keyCount},expires=${keyCount},avg_ttl=0` } : {}
}

const SECTIONS: { readonly [title: string]: (call: RedisCall) => Fields | Promise<Fields> } = {
  Server: ({ caller }) => ({
    redis_version: REDIS_VERSION,
    sojourn_version: VERSION,
    redis_mode: 'standalone',
    uptime_in_seconds: caller.server.uptimeSeconds,
  }),
  Clients: ({ caller }) => ({ connected_clients: caller.server.connections, maxclients: caller.limits.maxConnections }),
  Memory: () => {
    const bytes = process.memoryUsage.rss()
    const readableSize = `${(bytes / 2 ** 20).toFixed(2)}M`
    // Sojourn never evicts keys for lack of memory, so it reports no `maxmemory`.
    return {
      used_memory: bytes,
      used_memory_human: readableSize,
      used_memory_rss: bytes,
      maxmemory: 0,
      maxmemory_policy: 'noeviction',
    }
  },
  Persistence: () => ({ loading: 0 }),
  Stats: ({ caller: { server } }) => ({
    total_connections_received: server.accepted,
    total_commands_processed: server.commands,
    evicted_keys: 0,
  }),
  Replication: () => ({ role: 'master' }),
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: ({ keys }) => keyspaceSection(keys.keyspace),
}

export const info = async (call: RedisCall): Promise<RespReply> => {
  const requested = call.args.map((arg) => arg.toLowerCase())
  const isAll = requested.length === 0 || ALL_SECTIONS.some((name) => requested.includes(name))
  const sections = Object.entries(SECTIONS)
    .filter(([title]) => isAll || requested.includes(title.toLowerCase()))
    .map(async ([title, fieldsOf]) => {
      const lines = Object.entries(await fieldsOf(call)).map((field) => field.join(':'))
      return [`# ${title}`, ...lines, ''].join('\r\n')
    })
  const text = (await Promise.all(sections)).join('\r\n')
  // RESP3 uses a verbatim string.
  return call.settings.version === 3 ? { printed: `=${text.length + 4}\r\ntxt:${text}\r\n` } : text
}
