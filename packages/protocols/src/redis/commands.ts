/** The table of all supported Redis commands, and `COMMAND`, which describes that table to clients. */
import { ALL_KEYS, keyless, type RedisCall, type RedisCommand, type Signature, unknownSubcommand } from './command.js'
import { DATABASE_COMMANDS } from './databases.js'
import { HASH_COMMANDS } from './hashes.js'
import { LIFECYCLE_COMMANDS } from './lifecycle.js'
import { type RespReply, status } from './replies.js'
import { SCRIPT_COMMANDS } from './scripts.js'
import { SERVER_COMMANDS } from './server.js'
import { STRING_COMMANDS } from './strings.js'

const describe = (name: string): RespReply => {
  const found = COMMANDS.get(name)
  if (found === undefined) return null
  const { arity, scope, range = [0, 0, 0] } = found
  return [name, arity, [status(scope === 'read' ? 'readonly' : (scope ?? 'no_auth'))], ...range, [], [], [], []]
}

const command = (call: RedisCall): RespReply => {
  const [subcommand = 'info', ...asked] = call.args.map((arg) => arg.toLowerCase())
  const names = [...COMMANDS.keys()]
  if (subcommand === 'count') return names.length
  if (subcommand === 'list') return names
  return subcommand === 'info' ? (asked.length > 0 ? asked : names).map(describe) : unknownSubcommand(call)
}

/** The entries without `run` are transaction commands, which `Transaction` implements. */
export const COMMANDS: ReadonlyMap<string, RedisCommand | Signature> = new Map(
  Object.entries<RedisCommand | Signature>({
    ...STRING_COMMANDS,
    ...HASH_COMMANDS,
    ...LIFECYCLE_COMMANDS,
    ...DATABASE_COMMANDS,
    ...SCRIPT_COMMANDS,
    ...SERVER_COMMANDS,
    command: keyless('read', -1, command),
    multi: { arity: 1, scope: 'read' },
    exec: { arity: 1, scope: 'read' },
    discard: { arity: 1, scope: 'read' },
    watch: { arity: -2, scope: 'read', range: ALL_KEYS },
    unwatch: { arity: 1, scope: 'read' },
  }),
)
