/**
 * The Redis commands `EVAL`, `EVALSHA` and `SCRIPT`. Sojourn has no Lua interpreter: it recognizes the scripts of
 * common libraries by their hash, and runs the native equivalents in `known-scripts.ts`.
 */
import { hash } from 'node:crypto'
import type { ByteString } from '../keyspace/values.js'
import {
  keylessCommand,
  parseInteger,
  type RedisCall,
  type RedisCommand,
  type RedisCommands,
  unknownSubcommand,
} from './command.js'
import { KNOWN_SCRIPTS } from './known-scripts.js'
import { refuse } from './replies.js'

/** Removes the differences in whitespace, quotes and case between copies of a script. */
const normalizeScript = (script: ByteString): ByteString => script.replace(/\s/g, '').replaceAll("'", '"').toLowerCase()
const sha1 = (script: ByteString): string => hash('sha1', Buffer.from(script, 'latin1'))

/** Returns the hash under which the script is known. All servers know the same scripts, so none is ever stored. */
const findScriptHash = (script: ByteString): string =>
  [script, normalizeScript(script)].map(sha1).find((sha) => KNOWN_SCRIPTS.has(sha)) ??
  refuse(`Sojourn runs no Lua, and ${sha1(script)} is not among the scripts that it knows`)

const evalCommand = (shaOf: (text: ByteString) => string): RedisCommand => ({
  arity: -3,
  scope: 'write',
  keyCountAt: 2,
  run(call: RedisCall) {
    const [text, count, ...rest] = call.args
    const keyCount = parseInteger(count!)
    if (keyCount < 0) refuse("Number of keys can't be negative")
    if (keyCount > rest.length) refuse("Number of keys can't be greater than number of args")
    const script = KNOWN_SCRIPTS.get(shaOf(text!)) ?? refuse('No matching script. Please use EVAL.', 'NOSCRIPT')
    const args = rest.slice(call.allKeys.length)
    if (call.allKeys.length === 0 || args.length < script.arity)
      refuse(`the script takes a key and ${script.arity} arguments`)
    return script.run({ ...call, args })
  },
})

export const SCRIPT_COMMANDS: RedisCommands = {
  eval: evalCommand(findScriptHash),
  evalsha: evalCommand((sha) => sha.toLowerCase()),
  script: keylessCommand('write', -2, (call) => {
    const [subcommand, ...rest] = call.args
    if (/^exists$/i.test(subcommand!)) return rest.map((sha) => Number(KNOWN_SCRIPTS.has(sha.toLowerCase())))
    if (/^load$/i.test(subcommand!)) return findScriptHash(rest.join())
    return unknownSubcommand(call)
  }),
}
