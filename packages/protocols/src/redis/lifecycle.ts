/** The Redis commands that apply to keys of any type: existence, expiry, renaming and deletion. */
import { readTogether } from '../dialogue.js'
import { FOREVER, type Key } from '../keyspace/entry.js'
import {
  ALL_KEYS,
  parseTtlMs,
  type RedisCall,
  type RedisCommands,
  readCommand,
  type TimeUnit,
  truncateArg,
  writeCommand,
} from './command.js'
import { OK, refuse, simpleString } from './replies.js'

const EXPIRE_CONDITIONS = new Map<string, (currentMs: number, nextMs: number) => boolean>([
  ['nx', (current) => current === FOREVER],
  ['xx', (current) => current !== FOREVER],
  ['gt', (current, next) => next > current],
  ['lt', (current, next) => next < current],
])

const expireCommand = (unit: TimeUnit) =>
  writeCommand(-3, (call) => {
    const options = call.args.slice(2)
    const conditions = options.map(
      (word) => EXPIRE_CONDITIONS.get(word.toLowerCase()) ?? refuse(`Unsupported option ${truncateArg(word)}`),
    )
    const words = new Set(options.map((word) => word.toLowerCase()))
    if (words.has('nx') && words.size > 1) refuse('NX and XX, GT or LT options at the same time are not compatible')
    if (words.has('gt') && words.has('lt')) refuse('GT and LT options at the same time are not compatible')
    const ttlMs = parseTtlMs(call, unit, call.args[1]!, -FOREVER)
    return call.keys.change(call.key, (entry) =>
      entry && conditions.every((isMet) => isMet(entry.ttlMs, ttlMs)) ? [1, { kind: 'expire', ttlMs }] : [0],
    )
  })

const ttlCommand = (unitMs: number) =>
  readCommand(2, ({ keys, key }) =>
    keys.peek(key, (entry) => (!entry ? -2 : entry.ttlMs === FOREVER ? -1 : Math.round(entry.ttlMs / unitMs))),
  )

const del = writeCommand(-2, ({ keys, allKeys }) => keys.deleteAll(allKeys), ALL_KEYS)

/** The two keys may be in different shards. Copying before deleting ensures that a failure in between loses nothing. */
const rename = async ({ keys, allKeys }: RedisCall, mayReplace: boolean): Promise<boolean> => {
  const [from, to] = allKeys as [Key, Key]
  const { value, flags, ttlMs } = await keys.peek(from, (entry) => entry ?? refuse('no such key'))
  if (from.id === to.id) return false
  const isCopied = await keys.change(to, (entry) =>
    entry && !mayReplace ? [false] : [true, { kind: 'swap', value, flags, ttlMs }],
  )
  if (!isCopied || (await keys.delete(from))) return isCopied
  // The source was deleted meanwhile, as by a logout, so the copy must not survive.
  await keys.delete(to)
  return refuse('no such key')
}

export const LIFECYCLE_COMMANDS: RedisCommands = {
  del,
  unlink: del,
  exists: readCommand(
    -2,
    async ({ keys, allKeys }) => (await readTogether(allKeys, (key) => keys.peek(key, Boolean))).filter(Boolean).length,
    ALL_KEYS,
  ),
  type: readCommand(2, ({ keys, key }) =>
    keys.peek(key, (entry) => simpleString(!entry ? 'none' : typeof entry.value === 'string' ? 'string' : 'hash')),
  ),
  rename: writeCommand(3, (call) => rename(call, true).then(() => OK), [1, 2, 1]),
  renamenx: writeCommand(3, (call) => rename(call, false).then(Number), [1, 2, 1]),
  expire: expireCommand('ex'),
  pexpire: expireCommand('px'),
  expireat: expireCommand('exat'),
  pexpireat: expireCommand('pxat'),
  persist: writeCommand(2, ({ keys, key }) =>
    keys.change(key, (entry) => (entry && entry.ttlMs !== FOREVER ? [1, { kind: 'expire', ttlMs: FOREVER }] : [0])),
  ),
  ttl: ttlCommand(1_000),
  pttl: ttlCommand(1),
}
