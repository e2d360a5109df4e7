/**
 * The Redis commands `EVAL`, `EVALSHA` and `SCRIPT`. Sojourn has no Lua interpreter: it has native equivalents of the
 * scripts that common lock and session libraries send, and finds them by the SHA-1 of the script's text, or of its
 * normalized form. A lock is "held" if its value equals the script's first argument, the caller's token.
 */

import { hash } from 'node:crypto'
import { mapSerially } from '../dialogue.js'
import { DELETE, FOREVER, type KeyChange, type KeyEntry } from '../keyspace/entry.js'
import type { ByteString } from '../keyspace/values.js'
import {
  keylessCommand,
  parseInteger,
  parseTtlMs,
  type RedisCall,
  type RedisCommand,
  type RedisCommands,
  unknownSubcommand,
} from './command.js'
import { hashOf } from './hashes.js'
import { OK, type RespReply, refuse } from './replies.js'
import { stringOf } from './strings.js'

/** A script's `args` are the arguments after its keys, and `arity` is their number. */
type Script = Pick<RedisCommand, 'arity' | 'run'>

const expireChange = (call: RedisCall, text: string) =>
  ({ kind: 'expire', ttlMs: parseTtlMs(call, 'px', text, -FOREVER) }) as const
const pttlOf = ({ ttlMs }: KeyEntry): number => (ttlMs === FOREVER ? -1 : ttlMs)

/** Declares a script that acts on a lock only if the caller holds it. */
const ifHeld = (
  arity: number,
  action: (lock: KeyEntry, call: RedisCall) => readonly [RespReply, (KeyChange | undefined)?],
  otherwise: RespReply = 0,
): Script => ({
  arity,
  run: (call) =>
    call.keys.change(call.key, (entry) => (stringOf(entry) === call.args[0] ? action(entry!, call) : [otherwise])),
})

/** For a TTL of zero or less, redis-py 8 leaves the lock alone, while older versions expire it at once. */
const skipIfExpired = (change: ReturnType<typeof expireChange>, mayExpireNow: boolean) =>
  mayExpireNow || change.ttlMs > 0 ? change : undefined

const release = ifHeld(1, () => [1, DELETE])
const refresh = (mayExpireNow: boolean) =>
  ifHeld(2, (_, call) => [1, skipIfExpired(expireChange(call, call.args[1]!), mayExpireNow)])
/** Renews a lock, or removes its expiry if the number of seconds is not positive. */
const refreshOrPersist = ifHeld(2, (_, call) => {
  const ttlMs = parseTtlMs(call, 'ex', call.args[1]!, -FOREVER)
  return [1, { kind: 'expire', ttlMs: ttlMs > 0 ? ttlMs : FOREVER }]
})
/** Arguments: token, milliseconds, and '0' to add them to the remaining time instead of replacing it. */
const extend = (mayExpireNow: boolean) =>
  ifHeld(3, ({ ttlMs: remainingMs }, call) => {
    if (remainingMs === FOREVER) return [0]
    const ttlMs = expireChange(call, call.args[1]!).ttlMs + (call.args[2] === '0' ? remainingMs : 0)
    return [1, skipIfExpired({ kind: 'expire', ttlMs }, mayExpireNow)]
  })

/** Declares a script that acts on several locks only if the caller holds them all. */
const ifAllHeld = (
  arity: number,
  action: (locks: readonly KeyEntry[], call: RedisCall) => Promise<RespReply> | RespReply,
): Script => ({
  arity,
  async run(call) {
    const locks = await mapSerially(call.allKeys, (key) => call.keys.peek(key, (entry) => entry))
    return locks.every((lock) => lock?.value === call.args[0]) ? action(locks as KeyEntry[], call) : null
  },
})

/** Checks each lock's value again, because another server may have taken the lock since it was read. */
const changeHeldLocks = async ({ keys, allKeys, args }: RedisCall, change: KeyChange): Promise<RespReply> => {
  await mapSerially(allKeys, (key) =>
    keys.change(key, (entry) => [null, entry?.value === args[0] ? change : undefined]),
  )
  return OK
}

const shortestTtl = (locks: readonly KeyEntry[]): number => {
  const shortest = locks.reduce((least, { ttlMs }) => Math.min(least, ttlMs), FOREVER)
  return shortest === FOREVER ? 0 : shortest
}

/** Takes locks that are all free, or all begin with the caller's token. Arguments: value, token length, TTL. */
const acquireLocks: Script = {
  arity: 3,
  async run(call) {
    const { keys, allKeys, args } = call
    const lock = { kind: 'swap', value: args[0]!, ttlMs: parseTtlMs(call, 'px', args[2]!) } as const
    const token = lock.value.slice(0, Number(parseInteger(args[1]!)))
    const isOwn = (entry: KeyEntry | undefined) => stringOf(entry)?.startsWith(token) ?? false
    const currentLocks = await mapSerially(allKeys, (key) => keys.peek(key, (entry) => entry))
    if (currentLocks.some(Boolean) && !currentLocks.every(isOwn)) return null
    const acquired = await mapSerially(allKeys, (key) =>
      keys.change(key, (entry) => (entry && !isOwn(entry) ? [false] : [true, lock])),
    )
    if (acquired.every(Boolean)) return OK
    await changeHeldLocks(call, DELETE)
    return null
  },
}

/** ASP.NET Core's cache write. Arguments: absolute expiry, sliding expiry, TTL in seconds or -1, data. */
const setCacheEntry: Script = {
  arity: 4,
  run(call) {
    const [absolute, sliding, seconds, data] = call.args as [string, string, string, string]
    const ttlMs = seconds === '-1' ? undefined : parseTtlMs(call, 'ex', seconds, -FOREVER)
    return call.keys.change(call.key, (entry) => {
      const value = new Map(hashOf(entry)).set('absexp', absolute).set('sldexp', sliding).set('data', data)
      return [1, { kind: 'save', value, ttlMs }]
    })
  },
}

const KNOWN_SCRIPTS: ReadonlyMap<string, Script> = new Map([
  // php-redis, and the normalized form, which also matches copies such as Laravel's
  ['b70c2384248f88e6b75b9f89241a180f856ad852', release],
  ['436c6eb9061c0fd6bb5eb9f0ccd80873a070bd03', release],
  // Laravel 13, and its normalized form
  ['d5f94f1848f0c54fff99d99dbc4d54184a157c02', refreshOrPersist],
  ['701add8c77bf4a23a075d0a0ace6549736adb113', refreshOrPersist],
  // redis-py 3.5 to 7, followed by the two scripts that changed in 8
  ['c3f8721cbb97f72bc19e972846bd7aaf91901658', release],
  ['a4e8783852e6b949f9ef3a97212805108459a890', extend(true)],
  ['1cac51482acf5858da00f6d685d68f886cd6b6b2', refresh(true)],
  ['f335028e570b0f7f958d558097d9857b8dd9b09b', extend(false)],
  ['86adac77e1e4eac7090cbbe12386ad98a2b4124c', refresh(false)],
  // redislock 0.7 to 0.9
  ['80a1b5f2cfccec3b7119ba7721d2127682b691a7', acquireLocks],
  ['cf0e94b2e9ffc7e04395cf88f7583fc309985910', release],
  ['a7aba3bc5d6e99b3003da8b9d80a63b9f4092ecf', refresh(true)],
  ['6484da7d58920897fdc22b7f9afd1a3d47524ea8', ifHeld(1, (lock) => [pttlOf(lock)], -3)],
  // redislock 0.10
  ['eb0c00d98f6f33b4262419a509002884540f30be', acquireLocks],
  ['9470c810040e272ee6c579d8d4331aaf6332a7b1', ifAllHeld(1, (_, call) => changeHeldLocks(call, DELETE))],
  [
    '5a22d7e8431313862816d4416b5e46dd70fc340d',
    ifAllHeld(2, (_, call) => changeHeldLocks(call, expireChange(call, call.args[1]!))),
  ],
  ['66e1084c2d842a7e8c271925aae90219fac4e129', ifAllHeld(1, shortestTtl)],
  // RedisCache of ASP.NET Core, with HSET and with HMSET: with LF, with CR LF, and normalized
  ['241ff9be272d2cc7ea3ff7a9c556b75e143d4c26', setCacheEntry],
  ['3915ee22fda531a1d5661f2523d0443fd35ff0a4', setCacheEntry],
  ['ae9dc73df6d9bfb7e34f3bb7ea845b3092fc098a', setCacheEntry],
  ['19d6145c6bb04ad20392ffe92c1a0d333ed7564e', setCacheEntry],
  ['2cf3a5ca51adf9b3b3500002e73e176dc3c54e26', setCacheEntry],
  ['61fc0a9e58efe76b1e2bc9ca97f31e9110fe015d', setCacheEntry],
])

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
