/** The Redis commands about the connection and the server, such as `AUTH`, `HELLO`, `PING`, `CONFIG` and `WAIT`. */
import { compileGlob } from '../keyspace/glob.js'
import type { ByteString } from '../keyspace/values.js'
import {
  keylessCommand,
  parseInteger,
  type RedisCall,
  type RedisCommands,
  syntaxError,
  truncateArg,
  unknownSubcommand,
  wrongArity,
} from './command.js'
import { DATABASE_COUNT } from './databases.js'
import { info, REDIS_VERSION } from './info.js'
import { OK, type RespReply, refuse, simpleString } from './replies.js'

const PONG = simpleString('PONG')

/** Fixed answers to the `CONFIG GET` queries that tools send. */
const CONFIG = { databases: String(DATABASE_COUNT), save: '', appendonly: 'yes', 'maxmemory-policy': 'noeviction' }

const parseClientName = (text: ByteString): ByteString | null =>
  /^[!-~]{0,512}$/.test(text)
    ? text || null
    : refuse('Client names cannot contain spaces, newlines or special characters.')

const hello = ({ args, caller, settings }: RedisCall): RespReply => {
  const version = Number(
    parseInteger(args[0] ?? `${settings.version}`, 'Protocol version is not an integer or out of range'),
  )
  if (version !== 2 && version !== 3) return refuse('unsupported protocol version', 'NOPROTO')
  let { name } = settings
  for (let index = 1; index < args.length; index += 2) {
    const word = args[index]!.toLowerCase()
    if (word === 'auth' && index + 2 < args.length) caller.authenticate(args[++index + 1]!)
    else if (word === 'setname' && index + 1 < args.length) name = parseClientName(args[index + 1]!)
    else refuse(`Syntax error in HELLO option '${truncateArg(args[index]!)}'`)
  }
  caller.requireScope('read')
  Object.assign(settings, { version, name })
  const serverInfo = { server: 'redis', version: REDIS_VERSION, proto: version, id: caller.id }
  return new Map<ByteString, RespReply>(
    Object.entries({ ...serverInfo, mode: 'standalone', role: 'master', modules: [] }),
  )
}

const client = (call: RedisCall): RespReply => {
  const { args, settings, caller } = call
  switch (args[0]!.toLowerCase()) {
    case 'id':
      return caller.id
    case 'getname':
      return settings.name
    case 'setname':
      settings.name = args.length === 2 ? parseClientName(args[1]!) : wrongArity('client|setname')
      return OK
    case 'setinfo':
      return OK
    default:
      return unknownSubcommand(call)
  }
}

const wait = ({ args, keys: { keyspace, recentWrites } }: RedisCall): Promise<RespReply> => {
  const wantedPeers = Number(parseInteger(args[0]!))
  const timeoutMs = Number(parseInteger(args[1]!, 'timeout is not an integer or out of range'))
  if (timeoutMs < 0) refuse('timeout is negative')
  // `WAIT 0` only asks how many regions have the writes, so it waits for just 1 ms.
  if (wantedPeers <= 0) return recentWrites.waitForReplication(keyspace.peerCount(), 1)
  const { maxTimeoutMs } = keyspace.sessions.limits
  return recentWrites.waitForReplication(
    Math.min(wantedPeers, keyspace.peerCount()),
    Math.min(timeoutMs || maxTimeoutMs, maxTimeoutMs),
  )
}

export const SERVER_COMMANDS: RedisCommands = {
  auth: keylessCommand(undefined, -2, ({ args, caller }) => {
    caller.authenticate(args.length > 2 ? syntaxError() : args.at(-1)!)
    return OK
  }),
  hello: keylessCommand(undefined, -1, hello),
  quit: keylessCommand(undefined, -1, ({ caller }) => {
    caller.quit()
    return OK
  }),
  ping: keylessCommand('read', -1, ({ args, name }) => (args.length > 1 ? wrongArity(name) : (args[0] ?? PONG))),
  echo: keylessCommand('read', 2, ({ args }) => args[0]!),
  time: keylessCommand('read', 1, ({ keys }) => {
    const now = Math.floor(keys.keyspace.now())
    return [Math.floor(now / 1_000), (now % 1_000) * 1_000].map(String)
  }),
  client: keylessCommand('read', -2, client),
  info: keylessCommand('read', -1, info),
  config: keylessCommand('read', -2, (call) => {
    if (!/^get$/i.test(call.args[0]!)) unknownSubcommand(call)
    const patterns = call.args.slice(1).map((pattern) => compileGlob(truncateArg(pattern).toLowerCase()))
    return new Map(Object.entries(CONFIG).filter(([name]) => patterns.some((matches) => matches(name))))
  }),
  wait: keylessCommand('write', 3, wait),
}
