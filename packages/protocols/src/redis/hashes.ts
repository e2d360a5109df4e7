/** The Redis commands for hashes. Each hash field is stored as a session field, so edits of different fields merge. */
import { createReplyLimiter } from '../dialogue.js'
import { DELETE, type KeyEntry, type KeyWrite } from '../keyspace/entry.js'
import type { ByteString, Hash } from '../keyspace/values.js'
import {
  addInt64,
  pairsOf,
  parseInteger,
  type RedisCall,
  type RedisCommands,
  readCommand,
  writeCommand,
  wrongArity,
  wrongType,
} from './command.js'
import { OK, type RespReply } from './replies.js'

export const hashOf = (entry: KeyEntry | undefined): Hash => {
  const value = entry?.value ?? new Map()
  return typeof value === 'string' ? wrongType() : value
}

const hashReadCommand = (arity: number, reply: (hash: Hash, call: RedisCall) => RespReply) =>
  readCommand(arity, (call) => call.keys.read(call.key, (entry) => reply(hashOf(entry), call)))

/** Changes a hash, and deletes the key if no field is left. @param change edits a copy, and returns the reply */
const editHash = (
  { keys, key }: RedisCall,
  kind: KeyWrite['kind'],
  change: (hash: Map<ByteString, ByteString>) => RespReply,
) =>
  keys.change(key, (entry) => {
    const value = new Map(hashOf(entry))
    const reply = change(value)
    return [reply, value.size > 0 ? { kind, value } : entry && DELETE]
  })

const setFieldsCommand = (reply: (added: number) => RespReply) =>
  writeCommand(-4, (call) => {
    if (call.args.length % 2 === 0) wrongArity(call.name)
    return editHash(call, 'save', (hash) => {
      const { size } = hash
      for (const [field, value] of pairsOf(call.args.slice(1))) hash.set(field, value)
      return reply(hash.size - size)
    })
  })

export const HASH_COMMANDS: RedisCommands = {
  hgetall: hashReadCommand(2, (hash) => hash),
  hget: hashReadCommand(3, (hash, { args }) => hash.get(args[1]!) ?? null),
  hmget: hashReadCommand(-3, (hash, { args, caller }) =>
    args
      .slice(1)
      .map((field) => hash.get(field) ?? null)
      .map(createReplyLimiter(caller)),
  ),
  hexists: hashReadCommand(3, (hash, { args }) => Number(hash.has(args[1]!))),
  hkeys: hashReadCommand(2, (hash) => [...hash.keys()]),
  hvals: hashReadCommand(2, (hash) => [...hash.values()]),
  hlen: hashReadCommand(2, (hash) => hash.size),
  hset: setFieldsCommand((added) => added),
  hmset: setFieldsCommand(() => OK),
  hsetnx: writeCommand(4, (call) =>
    editHash(call, 'swap', (hash) => {
      if (hash.has(call.args[1]!)) return 0
      hash.set(call.args[1]!, call.args[2]!)
      return 1
    }),
  ),
  hdel: writeCommand(-3, (call) =>
    editHash(call, 'save', (hash) => call.args.slice(1).filter((field) => hash.delete(field)).length),
  ),
  hincrby: writeCommand(4, (call) => {
    const field = call.args[1]!
    const step = parseInteger(call.args[2]!)
    return editHash(call, 'swap', (hash) => {
      const sum = addInt64(parseInteger(hash.get(field) ?? '0', 'hash value is not an integer'), step)
      hash.set(field, String(sum))
      return sum
    })
  }),
}
