/**
 * The Redis commands for whole databases, such as `SELECT`, `SCAN` and `FLUSHDB`. As in Sojourn's own protocol, listing
 * or ending all sessions needs a token with the scope `admin`.
 */
import { createReplyLimiter } from '../dialogue.js'
import { MAX_KEY_BYTES } from '../keyspace/entry.js'
import { compileGlob } from '../keyspace/glob.js'
import type { ByteString } from '../keyspace/values.js'
import { keylessCommand, pairsOf, parseInteger, type RedisCall, type RedisCommands, syntaxError } from './command.js'
import { OK, refuse } from './replies.js'

export const DATABASE_COUNT = 16

const parsePattern = (text: ByteString) =>
  text.length <= MAX_KEY_BYTES ? compileGlob(text) : refuse(`a pattern has at most ${MAX_KEY_BYTES} bytes`)

const scan = async ({ keys, settings, args: [cursor, ...rest] }: RedisCall) => {
  if (!/^\d{1,20}$/.test(cursor!)) refuse('invalid cursor')
  const options = Object.fromEntries(pairsOf(rest).map(([word, value]) => [word.toLowerCase(), value]))
  const { match = '*', count = '10', type, ...unknown } = options
  if (rest.length % 2 !== 0 || Object.keys(unknown).length > 0 || parseInteger(count) < 1) syntaxError()
  const matches = parsePattern(match)
  const page = await keys.keyspace.listing.page(settings.db, Number(cursor), Number(count))
  const found = page.keys.filter((key) => matches(key.name) && key.type === (type?.toLowerCase() ?? key.type))
  return [String(page.cursor), found.map(({ name }) => name)]
}

const flush = async ({ keys, args }: RedisCall, db: number | undefined) => {
  if (!/^(?:a?sync)?$/i.test(args.join())) syntaxError()
  await keys.flush(db)
  return OK
}

export const DATABASE_COMMANDS: RedisCommands = {
  select: keylessCommand('read', 2, ({ settings, args }) => {
    const db = Number(parseInteger(args[0]!))
    settings.db = db >= 0 && db < DATABASE_COUNT ? db : refuse('DB index is out of range')
    return OK
  }),
  scan: keylessCommand('admin', -2, scan),
  keys: keylessCommand('admin', 2, async ({ keys, settings, args, caller }) => {
    const matches = parsePattern(args[0]!)
    const limitReply = createReplyLimiter(caller)
    const names: ByteString[] = []
    for await (const page of keys.keyspace.listing.pages(settings.db))
      for (const { name } of page) if (matches(name)) names.push(limitReply(name))
    return names
  }),
  dbsize: keylessCommand('read', 1, ({ keys }) => keys.keyspace.sessions.count()),
  flushdb: keylessCommand('admin', -1, (call) => flush(call, call.settings.db)),
  flushall: keylessCommand('admin', -1, (call) => flush(call, undefined)),
}
