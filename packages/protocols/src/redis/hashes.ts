/** The Redis commands for hashes. Each hash field is stored as a session field, so edits of different fields merge. */
import { replyMeter } from '../dialogue.js'
import { DELETE, type KeyEntry, type KeyWrite } from '../keyspace/entry.js'
import type { Bytes, Hash } from '../keyspace/values.js'
import {
  integerIn,
  pairsOf,
  type RedisCall,
  type RedisCommands,
  reads,
  sumOf,
  writes,
  wrongArity,
  wrongType,
} from './command.js'
import { OK, type RespReply } from './replies.js'

export const hashOf = (entry: KeyEntry | undefined): Hash => {
  const value = entry?.value ?? new Map()
  return typeof value === 'string' ? wrongType() : value
}

/** Declares a command that only reads a hash. */
const view = (arity: number, reply: (hash: Hash, call: RedisCall) => RespReply) =>
  reads(arity, (call) => call.keys.read(call.key, (entry) => reply(hashOf(entry), call)))

/** Changes a hash, and deletes the key if no field is left. @param change edits a copy, and returns the reply */
const edit = ({ keys, key }: RedisCall, kind: KeyWrite['kind'], change: (hash: Map<Bytes, Bytes>) => RespReply) =>
  keys.change(key, (entry) => {
    const value = new Map(hashOf(entry))
    const reply = change(value)
    return [reply, value.size > 0 ? { kind, value } : entry && DELETE]
  })

const setFields = (reply: (added: number) => RespReply) =>
  writes(-4, (call) => {
    if (call.args.length % 2 === 0) wrongArity(call.name)
    return edit(call, 'save', (hash) => {
      const { size } = hash
      for (const [field, value] of pairsOf(call.args.slice(1))) hash.set(field, value)
      return reply(hash.size - size)
    })
  })

export const HASH_COMMANDS: RedisCommands = {
  hgetall: view(2, (hash) => hash),
  hget: view(3, (hash, { args }) => hash.get(args[1]!) ?? null),
  hmget: view(-3, (hash, { args, caller }) =>
    args
      .slice(1)
      .map((field) => hash.get(field) ?? null)
      .map(replyMeter(caller)),
  ),
  hexists: view(3, (hash, { args }) => Number(hash.has(args[1]!))),
  hkeys: view(2, (hash) => [...hash.keys()]),
  hvals: view(2, (hash) => [...hash.values()]),
  hlen: view(2, (hash) => hash.size),
  hset: setFields((added) => added),
  hmset: setFields(() => OK),
  hsetnx: writes(4, (call) =>
    edit(call, 'swap', (hash) => {
      if (hash.has(call.args[1]!)) return 0
      hash.set(call.args[1]!, call.args[2]!)
      return 1
    }),
  ),
  hdel: writes(-3, (call) =>
    edit(call, 'save', (hash) => call.args.slice(1).filter((field) => hash.delete(field)).length),
  ),
  hincrby: writes(4, (call) => {
    const [field, step] = [call.args[1]!, integerIn(call.args[2]!)]
    return edit(call, 'swap', (hash) => {
      const sum = sumOf(integerIn(hash.get(field) ?? '0', 'hash value is not an integer'), step)
      hash.set(field, String(sum))
      return sum
    })
  }),
}
