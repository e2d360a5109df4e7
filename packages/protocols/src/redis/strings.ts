/** The Redis commands for string values, such as `GET`, `SET` and `INCR`. */
import { mapSerially, replyMeter } from '../dialogue.js'
import { DELETE, FOREVER, type KeyEntry } from '../keyspace/entry.js'
import type { Bytes } from '../keyspace/values.js'
import {
  ALL_KEYS,
  integerIn,
  type RedisCall,
  type RedisCommands,
  reads,
  sumOf,
  syntaxError,
  type TimeUnit,
  ttlIn,
  writes,
  wrongArity,
  wrongType,
} from './command.js'
import { OK, type RespReply } from './replies.js'

export const stringOf = (entry: KeyEntry | undefined): Bytes | null => {
  const value = entry ? entry.value : null
  return value === null || typeof value === 'string' ? value : wrongType()
}

interface SetOptions {
  readonly only?: string | undefined
  readonly isGet?: boolean
  readonly ttlMs: number | undefined
}

const UNITS = ['ex', 'px', 'exat', 'pxat']
const SET_WORDS = [...UNITS, 'nx', 'xx', 'get', 'keepttl']
const GETEX_WORDS = [...UNITS, 'persist']

/** Parses the options of `SET` and `GETEX`. @param expiry the option that applies if the command gives no expiry */
const optionsIn = (call: RedisCall, from: number, allowed: readonly string[], expiry: string): SetOptions => {
  let only: string | undefined
  let given: string | undefined
  let time: Bytes | undefined
  let isGet = false
  for (let at = from; at < call.args.length; at++) {
    const word = call.args[at]!.toLowerCase()
    if (!allowed.includes(word)) syntaxError()
    if (word === 'get') isGet = true
    else if (word === 'nx' || word === 'xx') only = (only ?? word) === word ? word : syntaxError()
    else given = (given ?? word) === word ? word : syntaxError()
    if (UNITS.includes(word)) time = call.args[++at] ?? syntaxError()
  }
  if (time !== undefined) return { only, isGet, ttlMs: ttlIn(call, given as TimeUnit, time) }
  return { only, isGet, ttlMs: (given ?? expiry) === 'persist' ? FOREVER : undefined }
}

const set = ({ keys, key }: RedisCall, value: Bytes, { only, isGet, ttlMs }: SetOptions) =>
  keys.change<RespReply>(key, (entry) => {
    const old = isGet ? stringOf(entry) : null
    if (only === (entry ? 'nx' : 'xx')) return [old]
    return [isGet ? old : OK, { kind: only === 'nx' || (isGet && entry) ? 'swap' : 'save', value, ttlMs }]
  })

const setWith = (unit: TimeUnit) =>
  writes(4, (call) => set(call, call.args[2]!, { ttlMs: ttlIn(call, unit, call.args[1]!) }))

const add = (arity: number, sign: bigint) =>
  writes(arity, ({ keys, key, args: [, by = '1'] }) => {
    const step = sign * integerIn(by)
    return keys.change(key, (entry) => {
      const sum = sumOf(integerIn(stringOf(entry) ?? '0'), step)
      return [sum, { kind: 'swap', value: String(sum) }]
    })
  })

export const STRING_COMMANDS: RedisCommands = {
  get: reads(2, ({ keys, key }) => keys.read(key, stringOf)),
  mget: reads(
    -2,
    ({ keys, all, caller }) => {
      const counted = replyMeter(caller)
      return mapSerially(all, (key) =>
        keys.read(key, (entry) => counted(typeof entry?.value === 'string' ? entry.value : null)),
      )
    },
    ALL_KEYS,
  ),
  strlen: reads(2, ({ keys, key }) => keys.peek(key, (entry) => stringOf(entry)?.length ?? 0)),
  set: writes(-3, (call) => set(call, call.args[1]!, optionsIn(call, 2, SET_WORDS, 'persist'))),
  setex: setWith('ex'),
  psetex: setWith('px'),
  setnx: writes(3, async (call) => Number((await set(call, call.args[1]!, { only: 'nx', ttlMs: FOREVER })) === OK)),
  getset: writes(3, (call) => set(call, call.args[1]!, { isGet: true, ttlMs: FOREVER })),
  mset: writes(
    -3,
    async (call) => {
      if (call.args.length % 2 !== 0) wrongArity(call.name)
      await mapSerially(call.all, (key, at) => set({ ...call, key }, call.args[2 * at + 1]!, { ttlMs: FOREVER }))
      return OK
    },
    [1, -1, 2],
  ),
  getex: writes(-2, async (call) => {
    const { keys, key } = call
    const { ttlMs } = optionsIn(call, 1, GETEX_WORDS, 'keepttl')
    if (ttlMs === undefined) return keys.read(key, stringOf)
    return (await keys.peek(key, stringOf)) === null ? null : stringOf(await keys.renew(key, ttlMs))
  }),
  getdel: writes(2, ({ keys, key }) => keys.change(key, (entry) => [stringOf(entry), DELETE])),
  append: writes(3, ({ keys, key, args }) =>
    keys.change(key, (entry) => {
      const value = (stringOf(entry) ?? '') + args[1]
      return [value.length, { kind: 'swap', value }]
    }),
  ),
  incr: add(2, 1n),
  incrby: add(3, 1n),
  decr: add(2, -1n),
  decrby: add(3, -1n),
}
