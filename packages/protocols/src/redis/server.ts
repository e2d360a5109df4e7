/** The Redis commands about the connection and the server, such as `AUTH`, `HELLO`, `PING`, `CONFIG` and `WAIT`. */
import { glob } from '../keyspace/glob.js'
import type { Bytes } from '../keyspace/values.js'
import {
  integerIn,
  keyless,
  type RedisCall,
  type RedisCommands,
  shown,
  syntaxError,
  unknownSubcommand,
  wrongArity,
} from './command.js'
import { DATABASES } from './databases.js'
import { info, REDIS_VERSION } from './info.js'
import { OK, type RespReply, refuse, status } from './replies.js'

const PONG = status('PONG')

/** Fixed answers to the `CONFIG GET` queries that tools send. */
const CONFIG = { databases: String(DATABASES), save: '', appendonly: 'yes', 'maxmemory-policy': 'noeviction' }

const nameIn = (text: Bytes): Bytes | null =>
  /^[!-~]{0,512}$/.test(text)
    ? text || null
    : refuse('Client names cannot contain spaces, newlines or special characters.')

const hello = ({ args, caller, settings }: RedisCall): RespReply => {
  const version = Number(
    integerIn(args[0] ?? `${settings.version}`, 'Protocol version is not an integer or out of range'),
  )
  if (version !== 2 && version !== 3) return refuse('unsupported protocol version', 'NOPROTO')
  let { name } = settings
  for (let at = 1; at < args.length; at += 2) {
    const word = args[at]!.toLowerCase()
    if (word === 'auth' && at + 2 < args.length) caller.authenticate(args[++at + 1]!)
    else if (word === 'setname' && at + 1 < args.length) name = nameIn(args[at + 1]!)
    else refuse(`Syntax error in HELLO option '${shown(args[at]!)}'`)
  }
  caller.need('read')
  Object.assign(settings, { version, name })
  const about = { server: 'redis', version: REDIS_VERSION, proto: version, id: caller.id }
  return new Map<Bytes, RespReply>(Object.entries({ ...about, mode: 'standalone', role: 'master', modules: [] }))
}

const client = (call: RedisCall): RespReply => {
  const { args, settings, caller } = call
  switch (args[0]!.toLowerCase()) {
    case 'id':
      return caller.id
    case 'getname':
      return settings.name
    case 'setname':
      settings.name = args.length === 2 ? nameIn(args[1]!) : wrongArity('client|setname')
      return OK
    case 'setinfo':
      return OK
    default:
      return unknownSubcommand(call)
  }
}

const wait = ({ args, keys: { space, writes } }: RedisCall): Promise<RespReply> => {
  const wanted = Number(integerIn(args[0]!))
  const timeoutMs = Number(integerIn(args[1]!, 'timeout is not an integer or out of range'))
  if (timeoutMs < 0) refuse('timeout is negative')
  if (wanted <= 0) return writes.confirm(space.peers(), 1)
  const { maxTimeoutMs } = space.sessions.limits
  return writes.confirm(Math.min(wanted, space.peers()), Math.min(timeoutMs || maxTimeoutMs, maxTimeoutMs))
}

export const SERVER_COMMANDS: RedisCommands = {
  auth: keyless(undefined, -2, ({ args, caller }) => {
    caller.authenticate(args.length > 2 ? syntaxError() : args.at(-1)!)
    return OK
  }),
  hello: keyless(undefined, -1, hello),
  quit: keyless(undefined, -1, ({ caller }) => {
    caller.quit()
    return OK
  }),
  ping: keyless('read', -1, ({ args, name }) => (args.length > 1 ? wrongArity(name) : (args[0] ?? PONG))),
  echo: keyless('read', 2, ({ args }) => args[0]!),
  time: keyless('read', 1, ({ keys }) => {
    const now = Math.floor(keys.space.now())
    return [Math.floor(now / 1_000), (now % 1_000) * 1_000].map(String)
  }),
  client: keyless('read', -2, client),
  info: keyless('read', -1, info),
  config: keyless('read', -2, (call) => {
    if (!/^get$/i.test(call.args[0]!)) unknownSubcommand(call)
    const patterns = call.args.slice(1).map((pattern) => glob(shown(pattern).toLowerCase()))
    return new Map(Object.entries(CONFIG).filter(([name]) => patterns.some((matches) => matches(name))))
  }),
  wait: keyless('write', 3, wait),
}
