/**
 * The core of `sojourn import`: it copies the sessions of another store into a region, many at a time, and prints a
 * summary. It never overwrites or revives a session, so an interrupted import can simply be run again.
 */
import {
  type Clock,
  createDocument,
  DEFAULT_LIMITS,
  isSojournError,
  type Limits,
  lifetimeMsFor,
  longestLifetimeMs,
  messageOf,
  type SessionApi,
  SojournError,
  sessionKey,
  withContext,
} from '@sojourn/core/internal'
import { createFromEntry, formerSessionOf, hasTag, isSyncable, isUnstorable, withMarker } from '@sojourn/middleware'
import { EXIT } from '../exit-codes.js'
import { type Output, printable } from '../terminal/output.js'
import { type ImportedSession, normalizeSession } from './imported-session.js'
import { MemoryBudget } from './memory-budget.js'
import type { ForeignSession, ImportSource } from './source.js'

export interface ImportOptions {
  /** A JSON pointer to the id of the user. */
  readonly subject: string | undefined
  /** The idle timeout for sessions without an expiry, in milliseconds. */
  readonly idleTimeout?: number | undefined
  /** True if the app's `session.maxLifetime` is unknown. Longer sessions then fail instead of being shortened. */
  readonly isLifetimeGuessed?: boolean | undefined
  /** The app's limits, which a dry run checks against. */
  readonly limits?: Partial<Limits> | undefined
  /** The memory that new sessions may take, if the target has a limit. */
  readonly availableBytes?: number | undefined
  readonly clock: Clock
}

const MAX_CONCURRENT_IMPORTS = 256
/** The maximum number of problems, and of retyped fields, that the summary lists. */
const MAX_SHOWN_PROBLEMS = 10
/** A placeholder for the id of the writer, in the documents that a dry run builds and discards. */
const DRY_RUN_ACTOR = '0'.repeat(32)

const DAY_MS = 86_400_000

/**
 * The outcome of importing a session. `shortened`: imported, with its lifetime cut to `session.maxLifetime`.
 * `existing`, `ended`: the region already has it, live or not. `expired`: it had expired in the source.
 */
type Outcome = 'imported' | 'shortened' | 'existing' | 'ended' | 'expired' | 'failed'

/** The number of sessions with each outcome, and the first problems. */
export interface ImportTally<Name extends string> {
  readonly counts: Record<Name | 'expired' | 'failed', number>
  readonly problems: string[]
  readonly retypedFields: string[]
}

interface PassOptions extends ImportOptions {
  readonly out: Output
  /** Says in the progress line what happens to the sessions. */
  readonly verb: string
  readonly onFailed?: (entry: ForeignSession) => void
  readonly onExpired?: (session: ImportedSession) => void
}

/**
 * Passes each live session of a source to `handle`, many at a time, and counts the outcomes. An error that concerns only
 * one session is counted, too.
 */
export const tallySessions = async <Name extends string>(
  { total, sessions }: ImportSource,
  { counts, problems, retypedFields }: ImportTally<Name>,
  { subject, clock, out, verb, onFailed, onExpired }: PassOptions,
  handle: (session: ImportedSession) => Promise<Name>,
): Promise<void> => {
  const outcomeOf = async (entry: ForeignSession) => {
    try {
      const session = normalizeSession(entry, subject, clock.now())
      if (session.remainingMs !== undefined && session.remainingMs <= 0) {
        onExpired?.(session)
        return 'expired'
      }
      for (const field of session.retypedFields)
        if (retypedFields.length < MAX_SHOWN_PROBLEMS && !retypedFields.includes(field)) retypedFields.push(field)
      return await handle(session)
    } catch (error) {
      if (!isUnstorable(error)) throw error
      const { position = typeof entry.id === 'string' ? `session ${sessionKey(entry.id)}` : 'a session' } = entry
      if (problems.length < MAX_SHOWN_PROBLEMS) problems.push(`${position}: ${messageOf(error)}`)
      onFailed?.(entry)
      return 'failed'
    }
  }
  const progress = out.progress()
  let readCount = 0
  await forEachConcurrently(sessions, async (entry) => {
    readCount++
    progress.report(() => `${readCount}${total === undefined ? '' : ` of about ${total}`} sessions ${verb}`)
    const outcome: Name | 'expired' | 'failed' = await outcomeOf(entry)
    counts[outcome]++
  })
}

/**
 * Creates each session with its id, data and remaining lifetime, and skips those that the region already has.
 * @param sessions the target; undefined for a dry run
 * @returns the exit code
 */
export const importSessions = async (
  source: ImportSource,
  sessions: SessionApi | undefined,
  options: ImportOptions,
  out: Output,
): Promise<number> => {
  const { idleTimeout, isLifetimeGuessed, limits, availableBytes, clock } = options
  const counts = { imported: 0, shortened: 0, existing: 0, ended: 0, expired: 0, failed: 0 }
  const findings = { problems: [], retypedFields: [] }
  const tally = { counts, ...findings }
  const budget = new MemoryBudget(availableBytes)
  let isSynced = false
  const importOne = async (session: ImportedSession): Promise<Outcome> => {
    isSynced ||= hasTag(session.data)
    // With the marker, an app that starts `syncWith` after this import notices the changes and logouts in between.
    const data = isSyncable(session.data)
      ? withMarker(session.data, Math.floor(clock.now()), source.name)
      : session.data
    if (sessions === undefined) {
      budget.add(checkedBytesOf(data, limits))
      return 'imported'
    }
    // A source may be a stream, which cannot be measured in advance.
    if (availableBytes !== undefined && !(await sessions.get(session.id, { read: 'local' }))) {
      budget.add(bytesOf(data))
      budget.check('--dry-run shows how much they need')
    }
    const lifetimeMs = session.remainingMs ?? idleTimeout
    if (isLifetimeGuessed) await checkLifetime(sessions, session.id, lifetimeMs)
    const outcome = await createSession(sessions, { ...session, data }, lifetimeMs && Math.ceil(lifetimeMs))
    if (outcome === 'shortened') counts.imported++
    return outcome
  }
  try {
    await tallySessions(source, tally, { ...options, out, verb: 'read' }, importOne)
  } catch (error) {
    if (counts.imported > 0 && sessions)
      out.notice(
        `${counts.imported} sessions were imported before the error. Run the command again to import the others`,
      )
    throw error
  }
  if (isSynced)
    out.notice(
      'An app with syncWith has written to this store. Run this command with --finish before you remove that option, or the last changes and logouts at old instances are undone',
    )
  if (budget.objection) out.notice(budget.objection)
  const isDryRun = sessions === undefined
  out.result({ dryRun: isDryRun, ...counts, ...findings, ...(isDryRun && { neededBytes: budget.neededBytes }) }, () =>
    summaryText(tally, budget, isDryRun),
  )
  return counts.failed > 0 || budget.objection ? EXIT.negative : EXIT.ok
}

/** Calls `call` for each value, with bounded concurrency. @throws the first error, once running calls have ended */
export const forEachConcurrently = async <T>(
  values: AsyncIterable<T> | Iterable<T>,
  call: (value: T) => Promise<void>,
): Promise<void> => {
  let inFlight = 0
  let wake = () => {}
  const errors: unknown[] = []
  const waitUntilAtMost = async (maxInFlight: number) => {
    while (inFlight > maxInFlight)
      await new Promise<void>((resolve) => {
        wake = resolve
      })
  }
  try {
    for await (const value of values) {
      inFlight++
      call(value)
        .catch((error: unknown) => errors.push(error))
        .finally(() => {
          inFlight--
          wake()
        })
      await waitUntilAtMost(MAX_CONCURRENT_IMPORTS)
      if (errors.length > 0) break
    }
  } finally {
    await waitUntilAtMost(0)
  }
  if (errors.length > 0) throw errors[0]
}

/** @throws INVALID_DATA if the region would shorten a session that it does not have yet */
const checkLifetime = async (sessions: SessionApi, id: string, lifetimeMs = 0): Promise<void> => {
  const maxLifetimeMs = longestLifetimeMs(sessions.lifetimes())
  if (lifetimeMs <= maxLifetimeMs || (await sessions.get(id))) return
  const days = Math.ceil(lifetimeMs / DAY_MS)
  const limitDays = maxLifetimeMs / DAY_MS
  throw new SojournError(
    'INVALID_DATA',
    `it has ${days} days left, and the default lifetime is ${limitDays} days. Give the app's session.maxLifetime as --max-lifetime`,
  )
}

const createSession = async (
  sessions: SessionApi,
  { id, data, subject, remainingMs }: ImportedSession,
  idleTimeout: number | undefined,
): Promise<Outcome> => {
  try {
    const lifetimes = sessions.lifetimes()
    const keptForMs = Math.ceil(remainingMs ?? lifetimes.maxLifetimeMs)
    // The next request restores the cookie's whole `maxAge`, which may need a longer lifetime than the time that is left.
    const lifetimeMs = lifetimeMsFor(lifetimes, formerSessionOf(id, data).idleTimeoutMs)
    const maxLifetime = lifetimeMs > lifetimes.maxLifetimeMs ? lifetimeMs : undefined
    const options = withContext({ id, subject, idleTimeout, maxLifetime }, { keptForMs })
    const created = await createFromEntry(sessions, data, options)
    return created.expiresAt - created.createdAt < (idleTimeout ?? 0) ? 'shortened' : 'imported'
  } catch (error) {
    if (!isSojournError(error, 'SESSION_EXISTS')) throw error
    return error.state === 'live' ? 'existing' : 'ended'
  }
}

/** Limits that no region exceeds, for a session that its region will check. */
const NO_LIMITS = { maxDepth: 256, maxKeyBytes: Number.POSITIVE_INFINITY, maxSessionBytes: Number.POSITIVE_INFINITY }

/** Returns the size of a session's document. @throws INVALID_DATA */
export const bytesOf = (data: object): number => checkedBytesOf(data, NO_LIMITS)

/** Also checks the session as a region with these limits would, for a dry run. @throws INVALID_DATA, SESSION_TOO_LARGE */
export const checkedBytesOf = (data: object, limits: ImportOptions['limits']): number => {
  const { maxDepth, maxKeyBytes, maxSessionBytes: maxBytes } = { ...DEFAULT_LIMITS, ...limits }
  const { length } = createDocument(data, DRY_RUN_ACTOR, { maxDepth, maxKeyBytes, maxBytes })
  if (length <= maxBytes) return length
  throw new SojournError('SESSION_TOO_LARGE', `it has ${length} bytes, and limits.maxSessionBytes is ${maxBytes}`)
}

/** Returns the lines of a summary about the sessions that were skipped, and the fields that lose their type. */
export const findingLines = ({
  counts: { ended, expired, failed },
  problems,
  retypedFields,
}: ImportTally<'ended'>): string[] =>
  [
    ended > 0 && `ended or expired in Sojourn since, and left so: ${ended}`,
    expired > 0 && `expired: ${expired}`,
    failed > 0 && `not possible: ${failed}`,
    ...problems.map((problem) => `  ${printable(problem)}`),
    failed > problems.length && `  … and ${failed - problems.length} more`,
    retypedFields.length > 0 && 'fields that your app gets in their JSON form, and must convert before a query:',
    ...retypedFields.map((field) => `  ${printable(field)}`),
  ].filter((line) => line !== false)

const summaryText = (tally: ImportTally<Outcome>, budget: MemoryBudget, isDryRun: boolean): string => {
  const { imported, shortened, existing } = tally.counts
  return [
    isDryRun ? `can be imported: ${imported}. Nothing was written` : `imported: ${imported}`,
    shortened > 0 && `  of these, shortened to session.maxLifetime: ${shortened}`,
    existing > 0 && `there already: ${existing}`,
    isDryRun && budget.summary,
    ...findingLines(tally),
  ]
    .filter((line) => line !== false)
    .join('\n')
}
