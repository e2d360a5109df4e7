/** The table of all supported Redis commands, and `COMMAND`, which describes that table to clients. */
import {
  ALL_KEYS,
  type CommandSignature,
  keylessCommand,
  type RedisCall,
  type RedisCommand,
  unknownSubcommand,
} from './command.js'
import { DATABASE_COMMANDS } from './databases.js'
import { HASH_COMMANDS } from './hashes.js'
import { LIFECYCLE_COMMANDS } from './lifecycle.js'
import { type RespReply, simpleString } from './replies.js'
import { SCRIPT_COMMANDS } from './scripts.js'
import { SERVER_COMMANDS } from './server.js'
import { STRING_COMMANDS } from './strings.js'

const describeCommand = (name: string): RespReply => {
  const command = COMMANDS.get(name)
  if (command === undefined) return null
  const { arity, scope, range = [0, 0, 0] } = command
  // The empty lists are ACL categories, tips, key specifications and subcommands.
  return [name, arity, [simpleString(scope === 'read' ? 'readonly' : (scope ?? 'no_auth'))], ...range, [], [], [], []]
}

const runCommandQuery = (call: RedisCall): RespReply => {
  const [subcommand = 'info', ...requestedNames] = call.args.map((arg) => arg.toLowerCase())
  const names = [...COMMANDS.keys()]
  if (subcommand === 'count') return names.length
  if (subcommand === 'list') return names
  return subcommand === 'info'
    ? (requestedNames.length > 0 ? requestedNames : names).map(describeCommand)
    : unknownSubcommand(call)
}

/** The entries without `run` are transaction commands, which `RedisTransaction` implements. */
export const COMMANDS: ReadonlyMap<string, RedisCommand | CommandSignature> = new Map(
  Object.entries<RedisCommand | CommandSignature>({
    ...STRING_COMMANDS,
    ...HASH_COMMANDS,
    ...LIFECYCLE_COMMANDS,
    ...DATABASE_COMMANDS,
    ...SCRIPT_COMMANDS,
    ...SERVER_COMMANDS,
    command: keylessCommand('read', -1, runCommandQuery),
    multi: { arity: 1, scope: 'read' },
    exec: { arity: 1, scope: 'read' },
    discard: { arity: 1, scope: 'read' },
    watch: { arity: -2, scope: 'read', range: ALL_KEYS },
    unwatch: { arity: 1, scope: 'read' },
  }),
)
