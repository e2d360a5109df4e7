/** Implements the classic commands of Memcached's text protocol (`get`, `set`, `incr` and so on) on the keyspace. */
import { createReplyLimiter, mapSerially } from '../dialogue.js'
import {
  BAD_FORMAT,
  casOf,
  decideStore,
  flush,
  incrementChange,
  MEMCACHED_VERSION,
  type MemcachedCommand,
  type MemcachedCommands,
  parseTtlMs,
  parseUnsigned,
  refuse,
  retrieve,
  type StoreMode,
  statsOf,
  stringOf,
  UNLIMITED_ARGS,
} from './items.js'

const BAD_EXPIRY = 'invalid exptime argument'

const retrievalCommand = ({ hasCas = false, renews = false }): MemcachedCommand => ({
  scope: renews ? 'write' : 'read',
  arity: [renews ? 2 : 1, UNLIMITED_ARGS],
  keyRange: [renews ? 1 : 0],
  async run({ keys, allKeys, args, caller }) {
    const ttlMs = renews ? parseTtlMs(keys, args[0]!, BAD_EXPIRY) : undefined
    const limitReply = createReplyLimiter(caller)
    const items = await mapSerially(allKeys, async (key, index) => {
      const entry = await retrieve(keys, key, ttlMs)
      if (entry === undefined) return ''
      const value = stringOf(entry)
      const cas = hasCas ? ` ${casOf(entry)}` : ''
      return limitReply(
        `VALUE ${args[renews ? index + 1 : index]} ${entry.flags ?? 0} ${value.length}${cas}\r\n${value}\r\n`,
      )
    })
    return `${items.join('')}END`
  },
})

const writeCommand = (arity: MemcachedCommand['arity'], run: MemcachedCommand['run']): MemcachedCommand => ({
  scope: 'write',
  arity,
  keyRange: [0, 1],
  takesNoreply: true,
  run,
})

const storageCommand = (mode: StoreMode, argCount = 4): MemcachedCommand => ({
  ...writeCommand([argCount, argCount], ({ keys, key, value, args: [, flags, expiry, , cas] }) => {
    const item = { value, flags: Number(parseUnsigned(flags!, 32)), ttlMs: parseTtlMs(keys, expiry!) }
    return keys.change(key, decideStore(mode, item, cas === undefined ? undefined : parseUnsigned(cas, 64)))
  }),
  lengthAt: 3,
})

const counterCommand = (sign: bigint) =>
  writeCommand([2, 2], ({ keys, key, args }) => {
    const step = sign * parseUnsigned(args[1]!, 64, 'invalid numeric delta argument')
    return keys.change(key, (entry) => {
      const sum = entry && incrementChange(entry, step)
      return [sum?.value ?? 'NOT_FOUND', sum]
    })
  })

const keylessCommand = (
  scope: MemcachedCommand['scope'],
  maxArgs: number,
  run: MemcachedCommand['run'],
): MemcachedCommand => ({
  scope,
  arity: [0, maxArgs],
  keyRange: [0, 0],
  takesNoreply: maxArgs > 0,
  run,
})

export const TEXT_COMMANDS: MemcachedCommands = {
  get: retrievalCommand({}),
  gets: retrievalCommand({ hasCas: true }),
  gat: retrievalCommand({ renews: true }),
  gats: retrievalCommand({ hasCas: true, renews: true }),
  set: storageCommand('set'),
  add: storageCommand('add'),
  replace: storageCommand('replace'),
  append: storageCommand('append'),
  prepend: storageCommand('prepend'),
  cas: storageCommand('set', 5),
  incr: counterCommand(1n),
  decr: counterCommand(-1n),
  touch: writeCommand([2, 2], async ({ keys, key, args }) =>
    (await keys.touch(key, parseTtlMs(keys, args[1]!, BAD_EXPIRY))) ? 'TOUCHED' : 'NOT_FOUND',
  ),
  delete: writeCommand([1, 2], async ({ keys, key, args: [, delay = '0'] }) => {
    if (delay !== '0') refuse(`${BAD_FORMAT}.  Usage: delete <key> [noreply]`)
    return (await keys.delete(key)) ? 'DELETED' : 'NOT_FOUND'
  }),
  flush_all: keylessCommand('admin', 1, async ({ keys, args: [delay = '0'] }) => {
    await flush(keys, delay !== '0')
    return 'OK'
  }),
  stats: keylessCommand('read', 0, async ({ caller }) =>
    [...(await statsOf(caller)).map((stat) => `STAT ${stat.join(' ')}`), 'END'].join('\r\n'),
  ),
  verbosity: keylessCommand('read', 1, ({ args }) => (args.length > 0 ? 'OK' : 'ERROR')),
  // These two ignore further words, even `noreply`.
  version: { ...keylessCommand(undefined, UNLIMITED_ARGS, () => `VERSION ${MEMCACHED_VERSION}`), takesNoreply: false },
  quit: keylessCommand(undefined, UNLIMITED_ARGS, ({ caller }) => void caller.quit()),
}
