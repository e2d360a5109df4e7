/** Implements the classic commands of Memcached's text protocol (`get`, `set`, `incr` and so on) on the keyspace. */
import { mapSerially, replyMeter } from '../dialogue.js'
import {
  ANY,
  added,
  BAD_FORMAT,
  casOf,
  flush,
  MEMCACHED_VERSION,
  type MemcachedCommand,
  type MemcachedCommands,
  type Mode,
  refuse,
  retrieve,
  statsOf,
  store,
  stringOf,
  ttlIn,
  unsignedIn,
} from './items.js'

const BAD_EXPIRY = 'invalid exptime argument'

const retrieval = ({ hasCas = false, renews = false }): MemcachedCommand => ({
  scope: renews ? 'write' : 'read',
  arity: [renews ? 2 : 1, ANY],
  range: [renews ? 1 : 0],
  async run({ keys, all, args, caller }) {
    const ttlMs = renews ? ttlIn(keys, args[0]!, BAD_EXPIRY) : undefined
    const counted = replyMeter(caller)
    const items = await mapSerially(all, async (key, at) => {
      const entry = await retrieve(keys, key, ttlMs)
      if (entry === undefined) return ''
      const value = stringOf(entry)
      const cas = hasCas ? ` ${casOf(entry)}` : ''
      return counted(`VALUE ${args[renews ? at + 1 : at]} ${entry.flags ?? 0} ${value.length}${cas}\r\n${value}\r\n`)
    })
    return `${items.join('')}END`
  },
})

const change = (arity: MemcachedCommand['arity'], run: MemcachedCommand['run']): MemcachedCommand => ({
  scope: 'write',
  arity,
  range: [0, 1],
  takesNoreply: true,
  run,
})

const storage = (mode: Mode, count = 4): MemcachedCommand => ({
  ...change([count, count], ({ keys, key, value, args: [, flags, expiry, , cas] }) => {
    const item = { value, flags: Number(unsignedIn(flags!, 32)), ttlMs: ttlIn(keys, expiry!) }
    return keys.change(key, store(mode, item, cas === undefined ? undefined : unsignedIn(cas, 64)))
  }),
  lengthAt: 3,
})

const arithmetic = (sign: bigint) =>
  change([2, 2], ({ keys, key, args }) => {
    const step = sign * unsignedIn(args[1]!, 64, 'invalid numeric delta argument')
    return keys.change(key, (entry) => {
      const sum = entry && added(entry, step)
      return [sum?.value ?? 'NOT_FOUND', sum]
    })
  })

const keyless = (scope: MemcachedCommand['scope'], most: number, run: MemcachedCommand['run']): MemcachedCommand => ({
  scope,
  arity: [0, most],
  range: [0, 0],
  takesNoreply: most > 0,
  run,
})

export const TEXT_COMMANDS: MemcachedCommands = {
  get: retrieval({}),
  gets: retrieval({ hasCas: true }),
  gat: retrieval({ renews: true }),
  gats: retrieval({ hasCas: true, renews: true }),
  set: storage('set'),
  add: storage('add'),
  replace: storage('replace'),
  append: storage('append'),
  prepend: storage('prepend'),
  cas: storage('set', 5),
  incr: arithmetic(1n),
  decr: arithmetic(-1n),
  touch: change([2, 2], async ({ keys, key, args }) =>
    (await keys.touch(key, ttlIn(keys, args[1]!, BAD_EXPIRY))) ? 'TOUCHED' : 'NOT_FOUND',
  ),
  delete: change([1, 2], async ({ keys, key, args: [, delay = '0'] }) => {
    if (delay !== '0') refuse(`${BAD_FORMAT}.  Usage: delete <key> [noreply]`)
    return (await keys.delete(key)) ? 'DELETED' : 'NOT_FOUND'
  }),
  flush_all: keyless('admin', 1, async ({ keys, args: [delay = '0'] }) => {
    await flush(keys, delay !== '0')
    return 'OK'
  }),
  stats: keyless('read', 0, async ({ caller }) =>
    [...(await statsOf(caller)).map((stat) => `STAT ${stat.join(' ')}`), 'END'].join('\r\n'),
  ),
  verbosity: keyless('read', 1, ({ args }) => (args.length > 0 ? 'OK' : 'ERROR')),
  // These two ignore further words, even `noreply`.
  version: { ...keyless(undefined, ANY, () => `VERSION ${MEMCACHED_VERSION}`), takesNoreply: false },
  quit: keyless(undefined, ANY, ({ caller }) => void caller.quit()),
}
