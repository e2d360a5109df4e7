/** Declares `sojourn import` for Redis, PostgreSQL, MongoDB and JSON lines. The folder import/ implements it. */
import { keysOf, pointerFault, SojournError, systemClock } from '@sojourn/core/internal'
import { durationFlag, invalidFlagError, JSON_FLAG, QUIET_FLAG, switchFlag, textFlag } from '../flags/flags.js'
import { importSessions } from '../import/import-sessions.js'
import { openJsonLines } from '../import/json-lines.js'
import { openMongo } from '../import/mongodb.js'
import { openPostgres } from '../import/postgres.js'
import { openRedis } from '../import/redis.js'
import type { ImportSource } from '../import/source.js'
import { openTarget, readAppLimits, TARGET_FLAGS } from '../import/target.js'
import { argumentOrStdin } from '../terminal/standard-input.js'
import { command, type Invocation } from './command.js'

const SUBJECT_FLAG = textFlag(
  { about: 'A JSON pointer to the id of the user in the data, such as /passport/user, for logging out everywhere' },
  '<pointer>',
)

const FLAGS = {
  ...TARGET_FLAGS,
  subject: {
    ...SUBJECT_FLAG,
    read: (text: string | true | readonly string[] | undefined, name: string) => {
      const pointer = SUBJECT_FLAG.read(text, name)
      if (pointer !== undefined && (pointerFault(pointer) || keysOf(pointer).includes('*')))
        throw invalidFlagError(name, pointer, 'a JSON pointer to one field, such as /user')
      return pointer
    },
  },
  idleTimeout: durationFlag({
    about: 'How long a session without an expiry lives until its next use. Default: session.idleTimeout',
  }),
  dryRun: switchFlag('Read, check and count the sessions, and write nothing'),
  ...JSON_FLAG,
  ...QUIET_FLAG,
}

const HELP_FOOTER = `
With --subject and --location, set SOJOURN_SUBJECT_KEY to the subjectKey of the app.
Each session keeps its id, so that its cookie stays valid, its data, and its remaining lifetime.
Sessions that Sojourn has already are not overwritten, and those that have ended there stay ended. So the command can run again.
It ends with 1 if some sessions cannot be imported.`

const MAX_ADDRESS_CHARS = 4_096
const ADDRESS_ARGUMENT = {
  name: 'address',
  about: 'The address of the database, or - to read it from standard input, because other users can read arguments',
}

/**
 * Reads the address and checks its scheme, because drivers would take any other text as a host name.
 * @throws INVALID_OPTION, without the address, which may contain a password
 */
const readAddress = async ({ args, input }: Pick<Invocation, 'args' | 'input'>, protocol: RegExp): Promise<string> => {
  const expected = { description: 'address', option: 'address', maxChars: MAX_ADDRESS_CHARS }
  const address = await argumentOrStdin(args[0]!, input, expected)
  if (protocol.test(address)) return address
  throw new SojournError('INVALID_OPTION', 'the address is none of this database. `--help` shows an example', {
    option: 'address',
  })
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
      const { subject, idleTimeout, json, quiet } = flags
      const targetInfo = target
        ? { isLifetimeGuessed: target.isLifetimeGuessed }
        : { limits: await readAppLimits(flags.location) }
      const options = { subject, idleTimeout, ...targetInfo, isJson: json, isQuiet: quiet, clock: systemClock }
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
  about: 'Import the sessions of connect-redis, or of another store with a key for each session',
  arguments: [ADDRESS_ARGUMENT],
  flags: { prefix: textFlag({ about: 'What the keys begin with, before the id', default: 'sess:' }), ...FLAGS },
  example: {
    line: 'sojourn import redis redis://127.0.0.1:6379 --url ws://127.0.0.1:7401',
    does: 'The server has all sessions of Redis, which keeps its own',
  },
  helpFooter: HELP_FOOTER,
  run: async (invocation) =>
    runImport(
      invocation,
      openRedis(await readAddress(invocation, /^rediss?:\/\//), invocation.flags.prefix, systemClock),
    ),
})

const postgres = command({
  name: 'postgres',
  about: 'Import the sessions of connect-pg-simple',
  arguments: [ADDRESS_ARGUMENT],
  flags: { table: textFlag({ about: 'The table, if need be with its schema', default: 'session' }), ...FLAGS },
  example: {
    line: 'sojourn import postgres postgres://127.0.0.1/shop --dry-run',
    does: 'The command says how many sessions it can import, and what is wrong with the others',
  },
  helpFooter: HELP_FOOTER,
  run: async (invocation) =>
    runImport(invocation, openPostgres(await readAddress(invocation, /^postgres(ql)?:\/\//), invocation.flags.table)),
})

const mongodb = command({
  name: 'mongodb',
  about: 'Import the sessions of connect-mongo',
  arguments: [ADDRESS_ARGUMENT],
  flags: { collection: textFlag({ about: 'The collection', default: 'sessions' }), ...FLAGS },
  example: {
    line: 'sojourn import mongodb mongodb://127.0.0.1/shop --location ./data/eu --region eu',
    does: 'The app that opens this directory has all sessions of the database',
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
  about: 'Import sessions from a file with a JSON object in each line',
  arguments: [{ name: 'file', about: 'The file, also with gzip, or - for standard input', files: 'file' }],
  flags: FLAGS,
  example: {
    line: 'sojourn import jsonl sessions.jsonl --url ws://127.0.0.1:7401 --subject /user',
    does: 'The server has the sessions of the file, and can log out each user everywhere',
  },
  helpFooter: `
A line: {"id":"…","data":{"user":"ada"},"expiresAt":1798070400000}. The time is in seconds, milliseconds, or a text such as 2026-12-24T00:00:00Z.
${HELP_FOOTER.trimStart()}`,
  run: (invocation) => runImport(invocation, openJsonLines(invocation.args[0]!, invocation.input)),
})

export const importCommand = {
  name: 'import',
  about: 'Import the sessions of another store',
  commands: [redis, postgres, mongodb, jsonl],
}
