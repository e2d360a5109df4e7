/** The Redis commands that apply to keys of any type: existence, expiry, renaming and deletion. */
import { mapSerially } from '../dialogue.js'
import { FOREVER, type Key } from '../keyspace/entry.js'
import { ALL_KEYS, type RedisCall, type RedisCommands, reads, shown, type TimeUnit, ttlIn, writes } from './command.js'
import { OK, refuse, status } from './replies.js'

const CONDITIONS = new Map<string, (currentMs: number, nextMs: number) => boolean>([
  ['nx', (current) => current === FOREVER],
  ['xx', (current) => current !== FOREVER],
  ['gt', (current, next) => next > current],
  ['lt', (current, next) => next < current],
])

const expire = (unit: TimeUnit) =>
  writes(-3, (call) => {
    const given = call.args.slice(2)
    const conditions = given.map(
      (word) => CONDITIONS.get(word.toLowerCase()) ?? refuse(`Unsupported option ${shown(word)}`),
    )
    const words = new Set(given.map((word) => word.toLowerCase()))
    if (words.has('nx') && words.size > 1) refuse('NX and XX, GT or LT options at the same time are not compatible')
    if (words.has('gt') && words.has('lt')) refuse('GT and LT options at the same time are not compatible')
    const ttlMs = ttlIn(call, unit, call.args[1]!, -FOREVER)
    return call.keys.change(call.key, (entry) =>
      entry && conditions.every((holds) => holds(entry.ttlMs, ttlMs)) ? [1, { kind: 'expire', ttlMs }] : [0],
    )
  })

const timeToLive = (unitMs: number) =>
  reads(2, ({ keys, key }) =>
    keys.peek(key, (entry) => (!entry ? -2 : entry.ttlMs === FOREVER ? -1 : Math.round(entry.ttlMs / unitMs))),
  )

const del = writes(-2, ({ keys, all }) => keys.deleteAll(all), ALL_KEYS)

/** The two keys may be in different shards. Copying before deleting ensures that a failure in between loses nothing. */
const rename = async ({ keys, all }: RedisCall, mayReplace: boolean): Promise<boolean> => {
  const [from, to] = all as [Key, Key]
  const { value, flags, ttlMs } = await keys.peek(from, (entry) => entry ?? refuse('no such key'))
  if (from.id === to.id) return false
  const isCopied = await keys.change(to, (entry) =>
    entry && !mayReplace ? [false] : [true, { kind: 'swap', value, flags, ttlMs }],
  )
  if (!isCopied || (await keys.delete(from))) return isCopied
  // The source was deleted meanwhile, as by a logout, so the copy must not survive.
  await keys.delete(to)
  return refuse('no such key')
}

export const LIFECYCLE_COMMANDS: RedisCommands = {
  del,
  unlink: del,
  exists: reads(
    -2,
    async ({ keys, all }) => (await mapSerially(all, (key) => keys.peek(key, Boolean))).filter(Boolean).length,
    ALL_KEYS,
  ),
  type: reads(2, ({ keys, key }) =>
    keys.peek(key, (entry) => status(!entry ? 'none' : typeof entry.value === 'string' ? 'string' : 'hash')),
  ),
  rename: writes(3, (call) => rename(call, true).then(() => OK), [1, 2, 1]),
  renamenx: writes(3, (call) => rename(call, false).then(Number), [1, 2, 1]),
  expire: expire('ex'),
  pexpire: expire('px'),
  expireat: expire('exat'),
  pexpireat: expire('pxat'),
  persist: writes(2, ({ keys, key }) =>
    keys.change(key, (entry) => (entry && entry.ttlMs !== FOREVER ? [1, { kind: 'expire', ttlMs: FOREVER }] : [0])),
  ),
  ttl: timeToLive(1_000),
  pttl: timeToLive(1),
}
