/**
 * Implements the commands of Memcached's text protocol on the keyspace: the classic ones (`get`, `set`, `incr` and so
 * on), and the meta commands (`mg`, `ms`, `md`, `ma` and `mn`), whose options are single-letter flags.
 */

import { createReplyLimiter, mapSerially, readTogether } from '../dialogue.js'
import type { Key } from '../keyspace/entry.js'
import { DELETE, FOREVER, type KeyEntry } from '../keyspace/entry.js'
import type { ByteString } from '../keyspace/values.js'
import {
  BAD_FORMAT,
  casOf,
  decideStore,
  flush,
  incrementChange,
  MEMCACHED_VERSION,
  type MemcachedCall,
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
  writeItem,
} from './items.js'

const BAD_EXPIRY = 'invalid exptime argument'

const retrievalCommand = ({ hasCas = false, renews = false }): MemcachedCommand => ({
  scope: renews ? 'write' : 'read',
  arity: [renews ? 2 : 1, UNLIMITED_ARGS],
  keyRange: [renews ? 1 : 0],
  async run({ keys, allKeys, args, caller }) {
    const ttlMs = renews ? parseTtlMs(keys, args[0]!, BAD_EXPIRY) : undefined
    const limitReply = createReplyLimiter(caller)
    const mapKeys = renews ? mapSerially : readTogether
    const items = await mapKeys(allKeys, async (key: Key, index) => {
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

const BAD_TOKEN = 'bad token in command line format'
const MODES = new Map<string, StoreMode>(
  Object.entries({ S: 'set', E: 'add', R: 'replace', A: 'append', P: 'prepend' } as const),
)
const SIGNS = new Map(Object.entries({ I: 1n, '+': 1n, D: -1n, '-': -1n }))
const REPLY_CODES = { STORED: 'HD', NOT_STORED: 'NS', EXISTS: 'EX', NOT_FOUND: 'NF' }
/** Flags that every command accepts. `P` and `L` are hints for proxies. */
const COMMON_FLAGS = 'bkOqPL'

/** The flags that add a property of the item to the reply: its CAS value, client flags, size and TTL. */
const RETURN_FLAGS: { readonly [flag: string]: (entry: KeyEntry) => number | bigint } = {
  c: casOf,
  f: ({ flags = 0 }) => flags,
  s: (entry) => stringOf(entry).length,
  t: ({ ttlMs }) => (ttlMs === FOREVER ? -1 : Math.ceil(ttlMs / 1_000)),
}

/** The parsed flags of one command. Each is a letter, optionally followed by a value. */
class MetaFlags {
  readonly #call: MemcachedCall
  readonly #tokens = new Map<string, ByteString>()

  constructor(call: MemcachedCall, firstFlagIndex: number, allowed: string) {
    this.#call = call
    for (const word of call.args.slice(firstFlagIndex)) {
      if (!(COMMON_FLAGS + allowed).includes(word[0]!)) refuse('invalid flag')
      if (this.#tokens.has(word[0]!)) refuse('duplicate flag')
      this.#tokens.set(word[0]!, word.slice(1))
    }
  }

  get mode(): string | undefined {
    return this.#tokens.get('M')?.toUpperCase()
  }

  number(flag: string, bits = 64): bigint | undefined {
    const token = this.#tokens.get(flag)
    return token === undefined ? undefined : parseUnsigned(token, bits, BAD_TOKEN)
  }

  ttlMs(flag: string): number | undefined {
    const token = this.#tokens.get(flag)
    return token === undefined ? undefined : parseTtlMs(this.#call.keys, token, BAD_TOKEN)
  }

  /** Returns true if the command has a CAS value that differs from the entry's. */
  conflictsWith(entry: KeyEntry): boolean {
    return this.#tokens.has('C') && this.number('C') !== casOf(entry)
  }

  /** Formats the reply with the requested flags. @param quietCode the reply code that the quiet flag `q` suppresses */
  reply(code: string, entry?: KeyEntry, quietCode = 'HD'): ByteString | undefined {
    const tokens = this.#tokens
    // `O` echoes an opaque value, and `k` the key, with `b` if it is in Base64.
    const returned = [...tokens].map(([flag, token]) => {
      if (flag === 'O') return ` O${token}`
      if (flag === 'k') return ` k${this.#call.args[0]}${tokens.has('b') ? ' b' : ''}`
      return entry && RETURN_FLAGS[flag] ? ` ${flag}${RETURN_FLAGS[flag](entry)}` : ''
    })
    if (code === quietCode && tokens.has('q')) return undefined
    if (!entry || !tokens.has('v')) return code + returned.join('')
    return `VA ${stringOf(entry).length}${returned.join('')}\r\n${stringOf(entry)}`
  }
}

const metaGet = async (call: MemcachedCall) => {
  const flags = new MetaFlags(call, 1, 'cfstuvT')
  const ttlMs = flags.ttlMs('T')
  if (ttlMs !== undefined) call.caller.requireScope('write')
  const entry = await retrieve(call.keys, call.key, ttlMs)
  return flags.reply(entry ? 'HD' : 'EN', entry, 'EN')
}

const metaSet = async (call: MemcachedCall) => {
  const { keys, key, value, args } = call
  const flags = new MetaFlags(call, 2, 'cCFMT')
  const mode = MODES.get(flags.mode ?? 'S') ?? refuse('invalid mode for ms M token')
  const item = { value, flags: Number(flags.number('F', 32) ?? 0), ttlMs: flags.ttlMs('T') ?? FOREVER }
  const decide = decideStore(mode, item, flags.number('C'))
  if (!args.includes('c', 2)) return flags.reply(REPLY_CODES[await keys.change(key, decide)])
  const [outcome, written] = await writeItem(keys, key, decide)
  return flags.reply(REPLY_CODES[outcome], written)
}

const metaDelete = (call: MemcachedCall) => {
  const flags = new MetaFlags(call, 1, 'C')
  return call.keys.change(call.key, (entry) =>
    entry && flags.conflictsWith(entry) ? [flags.reply('EX')] : [flags.reply(entry ? 'HD' : 'NF'), DELETE],
  )
}

const metaArithmetic = async (call: MemcachedCall) => {
  const { keys, key } = call
  const flags = new MetaFlags(call, 1, 'ctvCDJMNT')
  const step = (SIGNS.get(flags.mode ?? 'I') ?? refuse('invalid mode for ma M token')) * (flags.number('D') ?? 1n)
  const initial = { kind: 'swap', value: String(flags.number('J') ?? 0), ttlMs: flags.ttlMs('N') } as const
  const [code, written] = await writeItem(keys, key, (entry) => {
    if (entry ? flags.conflictsWith(entry) : initial.ttlMs === undefined) return [entry ? 'EX' : 'NF']
    return ['HD', entry ? { ...incrementChange(entry, step), ttlMs: flags.ttlMs('T') } : initial]
  })
  return flags.reply(code, written)
}

const metaCommand = (scope: MemcachedCommand['scope'], run: MemcachedCommand['run']): MemcachedCommand => ({
  scope,
  arity: [1, UNLIMITED_ARGS],
  keyRange: [0, 1],
  run,
})

export const META_COMMANDS: MemcachedCommands = {
  mg: metaCommand('read', metaGet),
  ms: { ...metaCommand('write', metaSet), arity: [2, UNLIMITED_ARGS], lengthAt: 1 },
  md: metaCommand('write', metaDelete),
  ma: metaCommand('write', metaArithmetic),
  mn: { scope: undefined, arity: [0, 0], keyRange: [0, 0], run: () => 'MN' },
}
