/** The Redis commands for string values, such as `GET`, `SET` and `INCR`. */
import { createReplyLimiter, mapSerially, readTogether } from '../dialogue.js'
import { DELETE, FOREVER, type KeyEntry } from '../keyspace/entry.js'
import type { ByteString } from '../keyspace/values.js'
import {
  ALL_KEYS,
  addInt64,
  parseInteger,
  parseTtlMs,
  type RedisCall,
  type RedisCommands,
  readCommand,
  syntaxError,
  type TimeUnit,
  writeCommand,
  wrongArity,
  wrongType,
} from './command.js'
import { OK, type RespReply } from './replies.js'

export const stringOf = (entry: KeyEntry | undefined): ByteString | null => {
  const value = entry ? entry.value : null
  return value === null || typeof value === 'string' ? value : wrongType()
}

interface SetOptions {
  /** `nx` sets only a missing key, and `xx` only an existing one. */
  readonly only?: string | undefined
  readonly isGet?: boolean
  readonly ttlMs: number | undefined
}

const TIME_UNITS = ['ex', 'px', 'exat', 'pxat']
const SET_WORDS = [...TIME_UNITS, 'nx', 'xx', 'get', 'keepttl']
const GETEX_WORDS = [...TIME_UNITS, 'persist']

/**
 * Parses the options of `SET` and `GETEX`.
 * @param defaultExpiry the option that applies if the command gives no expiry
 */
const parseSetOptions = (
  call: RedisCall,
  startIndex: number,
  allowed: readonly string[],
  defaultExpiry: string,
): SetOptions => {
  let only: string | undefined
  let expiryOption: string | undefined
  let time: ByteString | undefined
  let isGet = false
  for (let index = startIndex; index < call.args.length; index++) {
    const word = call.args[index]!.toLowerCase()
    if (!allowed.includes(word)) syntaxError()
    if (word === 'get') isGet = true
    else if (word === 'nx' || word === 'xx') only = (only ?? word) === word ? word : syntaxError()
    else expiryOption = (expiryOption ?? word) === word ? word : syntaxError()
    if (TIME_UNITS.includes(word)) time = call.args[++index] ?? syntaxError()
  }
  if (time !== undefined) return { only, isGet, ttlMs: parseTtlMs(call, expiryOption as TimeUnit, time) }
  return { only, isGet, ttlMs: (expiryOption ?? defaultExpiry) === 'persist' ? FOREVER : undefined }
}

const set = ({ keys, key }: RedisCall, value: ByteString, { only, isGet, ttlMs }: SetOptions) =>
  keys.change<RespReply>(key, (entry) => {
    const oldValue = isGet ? stringOf(entry) : null
    if (only === (entry ? 'nx' : 'xx')) return [oldValue]
    // NX needs a compare-and-set, and so does returning the previous value.
    return [isGet ? oldValue : OK, { kind: only === 'nx' || (isGet && entry) ? 'swap' : 'save', value, ttlMs }]
  })

const setWithExpiry = (unit: TimeUnit) =>
  writeCommand(4, (call) => set(call, call.args[2]!, { ttlMs: parseTtlMs(call, unit, call.args[1]!) }))

const incrementCommand = (arity: number, sign: bigint) =>
  writeCommand(arity, ({ keys, key, args: [, amount = '1'] }) => {
    const step = sign * parseInteger(amount)
    return keys.change(key, (entry) => {
      const sum = addInt64(parseInteger(stringOf(entry) ?? '0'), step)
      return [sum, { kind: 'swap', value: String(sum) }]
    })
  })

export const STRING_COMMANDS: RedisCommands = {
  get: readCommand(2, ({ keys, key }) => keys.read(key, stringOf)),
  mget: readCommand(
    -2,
    ({ keys, allKeys, caller }) => {
      const limitReply = createReplyLimiter(caller)
      return readTogether(allKeys, (key) =>
        keys.read(key, (entry) => limitReply(typeof entry?.value === 'string' ? entry.value : null)),
      )
    },
    ALL_KEYS,
  ),
  strlen: readCommand(2, ({ keys, key }) => keys.peek(key, (entry) => stringOf(entry)?.length ?? 0)),
  set: writeCommand(-3, (call) => set(call, call.args[1]!, parseSetOptions(call, 2, SET_WORDS, 'persist'))),
  setex: setWithExpiry('ex'),
  psetex: setWithExpiry('px'),
  setnx: writeCommand(3, async (call) =>
    Number((await set(call, call.args[1]!, { only: 'nx', ttlMs: FOREVER })) === OK),
  ),
  getset: writeCommand(3, (call) => set(call, call.args[1]!, { isGet: true, ttlMs: FOREVER })),
  mset: writeCommand(
    -3,
    async (call) => {
      if (call.args.length % 2 !== 0) wrongArity(call.name)
      await mapSerially(call.allKeys, (key, index) =>
        set({ ...call, key }, call.args[2 * index + 1]!, { ttlMs: FOREVER }),
      )
      return OK
    },
    [1, -1, 2],
  ),
  getex: writeCommand(-2, async (call) => {
    const { keys, key } = call
    const { ttlMs } = parseSetOptions(call, 1, GETEX_WORDS, 'keepttl')
    if (ttlMs === undefined) return keys.read(key, stringOf)
    return (await keys.peek(key, stringOf)) === null ? null : stringOf(await keys.touchAndRead(key, ttlMs))
  }),
  getdel: writeCommand(2, ({ keys, key }) => keys.change(key, (entry) => [stringOf(entry), DELETE])),
  append: writeCommand(3, ({ keys, key, args }) =>
    keys.change(key, (entry) => {
      const value = (stringOf(entry) ?? '') + args[1]
      return [value.length, { kind: 'swap', value }]
    }),
  ),
  incr: incrementCommand(2, 1n),
  incrby: incrementCommand(3, 1n),
  decr: incrementCommand(2, -1n),
  decrby: incrementCommand(3, -1n),
}
