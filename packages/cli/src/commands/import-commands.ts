/** Declares `sojourn import` for Redis, PostgreSQL, MongoDB and JSON lines. The folder import/ implements it. */
import { keysOf, pointerFault, systemClock } from '@sojourn/core/internal'
import {
  durationFlag,
  invalidFlagError,
  JSON_FLAG,
  QUIET_FLAG,
  switchFlag,
  textFlag,
  usageError,
  valueFlag,
} from '../flags/flags.js'
import { importSessions } from '../import/import-sessions.js'
import { openJsonLines } from '../import/json-lines.js'
import { openMongo } from '../import/mongodb.js'
import { openPostgres } from '../import/postgres.js'
import { openRedis } from '../import/redis.js'
import type { ImportSource } from '../import/source.js'
import { openTarget, readAppLimits, TARGET_FLAGS } from '../import/target.js'
import { argumentOrStdin } from '../terminal/standard-input.js'
import { command, type Invocation } from './command.js'

const FLAGS = {
  ...TARGET_FLAGS,
  subject: valueFlag(
    {
      about:
        'A JSON pointer to the user id in the session data, such as /passport/user. Enables logging out everywhere',
    },
    '<pointer>',
    (pointer, name) => {
      if (!pointerFault(pointer) && !keysOf(pointer).includes('*')) return pointer
      throw invalidFlagError(name, pointer, 'a JSON pointer to one field, such as /user')
    },
  ),
  idleTimeout: durationFlag({
    about: 'The idle timeout for sessions that have no expiry. Default: session.idleTimeout',
  }),
  dryRun: switchFlag('Read, check and count the sessions without writing anything'),
  ...JSON_FLAG,
  ...QUIET_FLAG,
}

const HELP_FOOTER = `
With --subject and --location, set SOJOURN_SUBJECT_KEY to the app's subjectKey.
Sessions keep their ids, data and remaining lifetimes, so existing cookies stay valid.
The import is safe to rerun: it does not overwrite sessions that are already in Sojourn, or revive those that ended there.
Exits with 1 if any session cannot be imported.`

const MAX_ADDRESS_CHARS = 4_096
const ADDRESS_ARGUMENT = {
  name: 'address',
  about: 'The database URL, or - to read it from standard input, which hides it from other users',
}

/**
 * Reads the address and checks its scheme, because drivers would take any other text as a host name.
 * @throws INVALID_OPTION, without the address, which may contain a password
 */
const readAddress = async ({ args, input }: Pick<Invocation, 'args' | 'input'>, protocol: RegExp): Promise<string> => {
  const address = await argumentOrStdin(args[0]!, input, 'address', MAX_ADDRESS_CHARS)
  if (protocol.test(address)) return address
  throw usageError('address', 'the address is not a URL for this type of database. `--help` shows an example')
}

/** Imports from a source into the target that the flags name, and closes both. */
const runImport = async (
  { flags, env, out }: Invocation<typeof FLAGS>,
  pendingSource: Promise<ImportSource>,
): Promise<number> => {
  const source = await pendingSource
  try {
    const target = flags.dryRun ? undefined : await openTarget({ flags, env })
    try {
      const { subject, idleTimeout } = flags
      const targetInfo = target
        ? { isLifetimeGuessed: target.isLifetimeGuessed }
        : { limits: await readAppLimits(flags.location) }
      const options = { subject, idleTimeout, ...targetInfo, clock: systemClock }
      return await importSessions(source, target?.sessions, options, out)
    } finally {
      await target?.close()
    }
  } finally {
    await source.close()
  }
}

const redis = command({
  name: 'redis',
  about: 'Import sessions from connect-redis, or another store with one key per session',
  arguments: [ADDRESS_ARGUMENT],
  flags: { prefix: textFlag({ about: 'The key prefix before the session id', default: 'sess:' }), ...FLAGS },
  example: {
    line: 'sojourn import redis redis://127.0.0.1:6379 --url ws://127.0.0.1:7401',
    does: 'Copy all sessions from Redis to the server, leaving Redis unchanged',
  },
  helpFooter: HELP_FOOTER,
  run: async (invocation) =>
    runImport(invocation, openRedis(await readAddress(invocation, /^rediss?:\/\//), invocation.flags.prefix)),
})

const postgres = command({
  name: 'postgres',
  about: 'Import sessions from connect-pg-simple',
  arguments: [ADDRESS_ARGUMENT],
  flags: { table: textFlag({ about: 'The table name, optionally with its schema', default: 'session' }), ...FLAGS },
  example: {
    line: 'sojourn import postgres postgres://127.0.0.1/shop --dry-run',
    does: 'Report how many sessions can be imported, and why the rest cannot',
  },
  helpFooter: HELP_FOOTER,
  run: async (invocation) =>
    runImport(invocation, openPostgres(await readAddress(invocation, /^postgres(ql)?:\/\//), invocation.flags.table)),
})

const mongodb = command({
  name: 'mongodb',
  about: 'Import sessions from connect-mongo',
  arguments: [ADDRESS_ARGUMENT],
  flags: { collection: textFlag({ about: 'The collection', default: 'sessions' }), ...FLAGS },
  example: {
    line: 'sojourn import mongodb mongodb://127.0.0.1/shop --location ./data/eu --region eu',
    does: 'Copy all sessions from MongoDB to the data directory of an app',
  },
  helpFooter: HELP_FOOTER,
  run: async (invocation) =>
    runImport(
      invocation,
      openMongo(await readAddress(invocation, /^mongodb(\+srv)?:\/\//), invocation.flags.collection),
    ),
})

const jsonl = command({
  name: 'jsonl',
  about: 'Import sessions from a file with one JSON object per line',
  arguments: [{ name: 'file', about: 'The file to read (plain or gzipped), or - for standard input', files: 'file' }],
  flags: {
    prefix: textFlag({ about: "A key prefix to remove from the ids that have it; '' for none", default: 'sess:' }),
    ...FLAGS,
  },
  example: {
    line: 'sojourn import jsonl sessions.jsonl --url ws://127.0.0.1:7401 --subject /user',
    does: 'Copy the sessions to the server, indexed by user so that each can be logged out everywhere',
  },
  helpFooter: `
Example line: {"id":"…","data":{"user":"ada"},"expiresAt":1798070400000}. expiresAt is Unix time in seconds or milliseconds, or a string such as 2026-12-24T00:00:00Z.
${HELP_FOOTER.trimStart()}`,
  run: (invocation) => {
    const { args, input, flags, out } = invocation
    const ids = { prefix: flags.prefix, notice: (text: string) => out.notice(text) }
    return runImport(invocation, openJsonLines(args[0]!, input, ids))
  },
})

export const importCommand = {
  name: 'import',
  about: 'Import sessions from another store',
  commands: [redis, postgres, mongodb, jsonl],
}
