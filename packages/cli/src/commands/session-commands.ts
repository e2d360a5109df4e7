/**
 * Declares `sojourn get`, `touch`, `sessions` and `end`. Ids and subjects can be read from standard input, because
 * other users of a machine can see a process's arguments.
 */
import { END_REASONS, MAX_ID_CHARS, MAX_SUBJECT_CHARS } from '@sojourn/core/internal'
import { ADMIN_END_REASON, MAX_ADMIN_WAIT_MS, RECENT_SESSIONS } from '@sojourn/wire'
import { type CliCommand, flagName, type Invocation } from '../command.js'
import { EXIT } from '../exit-codes.js'
import {
  choiceFlag,
  countFlag,
  durationFlag,
  handleFlag,
  handleListFlag,
  levelFlag,
  QUIET_FLAG,
  secretFlag,
  switchFlag,
  textFlag,
  usageError,
} from '../flags/flags.js'
import { endAll, endSessions } from '../sessions/ends.js'
import { callSession, listRecent, listSessions } from '../sessions/session.js'
import { argumentOrStdin, readLine } from '../terminal/standard-input.js'
import { adminCommand } from './admin-command.js'

const ID_FOOTER = `
The id is a bearer secret, and any user of this machine can see command arguments: pass - and send the id on standard input.
The id is never logged, here or on the server.`

const SUBJECT_FOOTER = `
Command arguments are visible to any user of this machine, and stay in the shell history: omit the subject, or pass -, to read it
from standard input. The subject never appears in logs or metrics, here or on the server.`

const ID_ARGUMENT = { name: 'id', about: 'The id of the session, or - to read it from standard input' } as const

const SUBJECT_FLAG = {
  subject: secretFlag(
    { about: 'The subject (user) as the app names it. Omit the value, or pass -, to read it from standard input' },
    'subject',
  ),
} as const

const pipedIdExample = (name: string, does: string) => ({ line: `printf %s "$ID" | sojourn ${name} -`, does })

const readId = (argument: string, input: Invocation['input']): Promise<string> =>
  argumentOrStdin(argument, input, 'id', MAX_ID_CHARS, 'session id')

export const readSubject = (argument: string, input: Invocation['input']): Promise<string> =>
  argumentOrStdin(argument, input, 'subject', MAX_SUBJECT_CHARS)

export const get = adminCommand({
  name: 'get',
  about: 'Show a session',
  arguments: [ID_ARGUMENT],
  flags: { read: levelFlag({ about: 'How many regions to ask: local, majority, all, or a number' }) },
  example: pipedIdExample('get', 'Show the data, subject and expiry of the session'),
  helpFooter: ID_FOOTER,
  run: async ({ args, flags, input, out }, [client]) => {
    const id = await readId(args[0]!, input)
    return callSession(client, { call: 'get', id, level: flags.read }, out)
  },
})

const WRITE_FLAG = {
  write: levelFlag({ about: 'How many regions must hold the write: local, majority, all, or a number' }),
}

export const touch = adminCommand({
  name: 'touch',
  about: 'Renew the idle deadline of a session',
  arguments: [ID_ARGUMENT],
  flags: WRITE_FLAG,
  example: pipedIdExample('touch', 'Keep the session alive for another idle timeout'),
  helpFooter: ID_FOOTER,
  run: async ({ args, flags, input, out }, [client]) => {
    const id = await readId(args[0]!, input)
    return callSession(client, { call: 'touch', id, level: flags.write }, out)
  },
})

export const sessions = adminCommand({
  name: 'sessions',
  about: 'List the sessions of a subject, or the recent ones',
  flags: {
    ...SUBJECT_FLAG,
    recent: switchFlag('List one page of the most recently written sessions'),
    limit: countFlag(
      { about: `With --recent, the page size (default: ${RECENT_SESSIONS.usual})` },
      RECENT_SESSIONS.max,
    ),
    before: textFlag({ about: 'With --recent, the position returned by the previous page' }, '<position>'),
  },
  example: {
    line: `printf %s "$USER_NAME" | sojourn sessions --subject`,
    does: 'List the sessions of the user, with handle, device, times and region',
  },
  helpFooter: SUBJECT_FOOTER,
  run: async ({ flags, input, out }, [client]) => {
    const { recent, before, limit } = flags
    if (recent && flags.subject !== undefined) throw usageError('recent', 'give --subject or --recent, not both')
    if (recent) return listRecent(client, { before, limit }, out)
    if (before !== undefined || limit !== undefined) throw usageError('recent', '--before and --limit need --recent')
    if (flags.subject === undefined)
      throw usageError('subject', '--subject is not given. Give whose sessions to list, or --recent')
    return listSessions(client, await readSubject(flags.subject, input), out)
  },
})

const END_FLAGS = {
  ...SUBJECT_FLAG,
  except: handleListFlag({ about: 'With --subject, the handles of sessions to keep, separated by commas' }),
  handle: handleFlag({ about: 'The handle of the session, as listed by `sojourn sessions`' }),
  all: switchFlag('End every session in the region. In a terminal, it asks first'),
  yes: switchFlag('With --all, do not ask'),
  ...WRITE_FLAG,
  reason: choiceFlag(END_REASONS, { about: `One of ${END_REASONS.join(', ')}`, default: ADMIN_END_REASON }, '<reason>'),
  wait: durationFlag({ about: 'How long to wait for the remaining regions to confirm the logout, at most 1h' }),
  ...QUIET_FLAG,
} as const

/** Returns the kind of target of `sojourn end`. @throws INVALID_OPTION unless exactly one is given */
const endTargetOf = ({ args, flags }: Invocation<typeof END_FLAGS>): 'id' | 'subject' | 'handle' | 'all' => {
  const targetFlags = (['subject', 'handle', 'all'] as const).filter(
    (name) => flags[name] !== undefined && flags[name] !== false,
  )
  const [target = 'id'] = targetFlags
  if (targetFlags.length + (args[0] === undefined ? 0 : 1) !== 1)
    throw usageError('end', `give one of <id>, ${(['subject', 'handle', 'all'] as const).map(flagName).join(', ')}`)
  if (flags.except !== undefined && target !== 'subject')
    throw usageError('except', '--except needs --subject. Give both, or neither')
  if (flags.wait !== undefined && (target === 'id' || flags.wait > MAX_ADMIN_WAIT_MS))
    throw usageError('wait', '--wait needs --subject, --handle or --all, and a duration of at most 1h')
  return target
}

/** Asks a person at a terminal before everybody is logged out. Any sign of a script counts as a yes. */
const confirmEndAll = async (
  { flags, env, input, out }: Invocation<typeof END_FLAGS>,
  name: string,
): Promise<boolean> => {
  if (flags.yes || flags.quiet || out.isJson || env.CI || !input.isTTY || !out.isTerminal) return true
  out.notice(`This logs out every user of ${name}, in all regions, and cannot be undone. Continue? [y/N]`)
  const isConfirmed = /^y(es)?$/i.test((await readLine(input, 'yes'.length)).trim())
  if (!isConfirmed) out.notice('sojourn: nobody was logged out. --yes skips the question')
  return isConfirmed
}

export const end: CliCommand = adminCommand({
  name: 'end',
  about: 'Log out a session, a subject, or everybody',
  arguments: [{ ...ID_ARGUMENT, isOptional: true }],
  flags: END_FLAGS,
  example: {
    line: `printf %s "$USER_NAME" | sojourn end --subject`,
    does: 'End all existing sessions of the user, in every region',
  },
  helpFooter: `
With --subject, --handle or --all, prints a receipt: how many sessions ended in this region, and which regions have confirmed the logout.
Exits with 1 if a region has not confirmed it yet, or if no session has the given id or handle.
${ID_FOOTER.trimStart()}
${SUBJECT_FOOTER.trimStart()}`,
  run: async (invocation, [client]) => {
    const target = endTargetOf(invocation)
    const { args, flags, input, out } = invocation
    const { write, reason, except, wait } = flags
    if (target === 'subject') {
      const subject = await readSubject(flags.subject!, input)
      return endSessions(client, { call: 'subject', subject, except, write, reason }, wait, out)
    }
    if (target === 'handle')
      return endSessions(client, { call: 'handle', handle: flags.handle!, write, reason }, wait, out)
    if (target === 'all')
      return (await confirmEndAll(invocation, client.name))
        ? endAll(client, { write, reason }, wait, out)
        : EXIT.negative
    const id = await readId(args[0]!, input)
    return callSession(client, { call: 'end', id, level: write, reason }, out)
  },
})
