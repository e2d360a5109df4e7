/** Fills a region with the sessions of another store. */
import {
  type Clock,
  createDocument,
  DEFAULT_LIMITS,
  isSojournError,
  type Limits,
  messageOf,
  type SessionApi,
  SojournError,
  sessionKey,
} from '@sojourn/core/internal'
import { EXIT } from '../exit-codes.js'
import { type Output, printable } from '../terminal/output.js'
import { type MovedSession, movedSession } from './moved-session.js'
import type { Foreign, ImportSource } from './source.js'

export interface ImportOptions {
  /** A JSON pointer to the id of the user. */
  readonly subject: string | undefined
  /** For sessions without an expiry, in milliseconds. */
  readonly idleTimeout?: number | undefined
  /** Refuses sessions that outlive `session.maxLifetime`, instead of shortening them for good. */
  readonly isLifetimeGuessed?: boolean | undefined
  /** Those of the app, for a dry run. */
  readonly limits?: Partial<Limits> | undefined
  readonly isJson: boolean
  readonly isQuiet: boolean
  readonly clock: Clock
}

/** Creations that wait for their answers. */
const MAX_UNDER_WAY = 256
/** Further problems are only counted. */
const MAX_SHOWN_PROBLEMS = 10
/** Any actor will do for a document that is not kept. */
const NOBODY = '0'.repeat(32)

const DAY_MS = 86_400_000

/** The outcome for a session. A shortened one counts as imported, too. */
type Outcome = 'imported' | 'shortened' | 'existing' | 'ended' | 'expired' | 'failed'

/**
 * Creates each session with its id, data and remaining lifetime, and leaves those alone that the region knows.
 * @param sessions undefined to only check them
 */
export const importSessions = async (
  { total, sessions: foreign }: ImportSource,
  sessions: SessionApi | undefined,
  { subject, idleTimeout, isLifetimeGuessed, limits, isJson, isQuiet, clock }: ImportOptions,
  out: Output,
): Promise<number> => {
  const counts = { imported: 0, shortened: 0, existing: 0, ended: 0, expired: 0, failed: 0 }
  const problems: string[] = []
  const take = async (each: Foreign): Promise<Outcome> => {
    try {
      const moved = movedSession(each, subject, clock.now())
      if (moved.leftMs !== undefined && moved.leftMs <= 0) return 'expired'
      if (sessions === undefined) return check(moved, limits)
      const lifeMs = moved.leftMs ?? idleTimeout
      if (isLifetimeGuessed) await checkLifetime(sessions, moved.id, lifeMs)
      return await create(sessions, moved, lifeMs && Math.ceil(lifeMs))
    } catch (error) {
      if (!isSojournError(error) || !UNFIT.includes(error.code)) throw error
      const { position: place = typeof each.id === 'string' ? `session ${sessionKey(each.id)}` : 'a session' } = each
      if (problems.length < MAX_SHOWN_PROBLEMS) problems.push(`${place}: ${messageOf(error)}`)
      return 'failed'
    }
  }
  const progress = out.progress(isQuiet)
  let read = 0
  try {
    await eachOf(foreign, async (each) => {
      read++
      progress.report(() => `${read}${total === undefined ? '' : ` of about ${total}`} sessions read`)
      const outcome = await take(each)
      counts[outcome]++
      if (outcome === 'shortened') counts.imported++
    })
  } catch (error) {
    if (counts.imported > 0 && sessions)
      out.aside(
        `${counts.imported} sessions were imported before the error. Run the command again to import the others`,
      )
    throw error
  } finally {
    progress.end()
  }
  if (isJson) out.json({ dryRun: sessions === undefined, ...counts, problems })
  else out.text(textOf(counts, problems, sessions === undefined))
  return counts.failed > 0 ? EXIT.no : EXIT.ok
}

/** Calls a function for each value, for many at a time. @throws its first error, after the calls under way */
const eachOf = async <T>(values: AsyncIterable<T>, call: (value: T) => Promise<void>): Promise<void> => {
  let underWay = 0
  let changed = () => {}
  const errors: unknown[] = []
  const atMost = async (calls: number) => {
    while (underWay > calls)
      await new Promise<void>((resolve) => {
        changed = resolve
      })
  }
  try {
    for await (const value of values) {
      underWay++
      call(value)
        .catch((error: unknown) => errors.push(error))
        .finally(() => {
          underWay--
          changed()
        })
      await atMost(MAX_UNDER_WAY)
      if (errors.length > 0) break
    }
  } finally {
    await atMost(0)
  }
  if (errors.length > 0) throw errors[0]
}

/** Faults of one session. The others can be imported. */
const UNFIT: readonly string[] = ['INVALID_DATA', 'SESSION_TOO_LARGE', 'SUBJECT_LIMIT']

/** @throws INVALID_DATA if the region would shorten a session that it does not have yet */
const checkLifetime = async (sessions: SessionApi, id: string, lifeMs = 0): Promise<void> => {
  const { maxLifetimeMs } = sessions.lifetimes()
  if (lifeMs <= maxLifetimeMs || (await sessions.get(id))) return
  const [days, limit] = [Math.ceil(lifeMs / DAY_MS), maxLifetimeMs / DAY_MS]
  throw new SojournError(
    'INVALID_DATA',
    `it has ${days} days left, and the default lifetime is ${limit} days. Give the app's session.maxLifetime as --max-lifetime`,
  )
}

const create = async (
  sessions: SessionApi,
  { id, data, subject }: MovedSession,
  idleTimeout: number | undefined,
): Promise<Outcome> => {
  try {
    // The login was before every logout of the user that Sojourn knows.
    const made = await sessions.create(data, { id, subject, idleTimeout, loggedInAt: 0, write: 'local' })
    return made.expiresAt - made.createdAt < (idleTimeout ?? 0) ? 'shortened' : 'imported'
  } catch (error) {
    if (!isSojournError(error, 'SESSION_EXISTS')) throw error
    return error.state === 'live' ? 'existing' : 'ended'
  }
}

/** Checks a session as a region with these limits would. @throws INVALID_DATA, SESSION_TOO_LARGE */
const check = ({ data }: MovedSession, limits: ImportOptions['limits']): Outcome => {
  const { maxDepth, maxKeyBytes, maxSessionBytes: maxBytes } = { ...DEFAULT_LIMITS, ...limits }
  const { length } = createDocument(data, NOBODY, { maxDepth, maxKeyBytes, maxBytes })
  if (length <= maxBytes) return 'imported'
  throw new SojournError('SESSION_TOO_LARGE', `it has ${length} bytes, and limits.maxSessionBytes is ${maxBytes}`)
}

const textOf = (
  { imported, shortened, existing, ended, expired, failed }: { readonly [outcome in Outcome]: number },
  problems: readonly string[],
  isDry: boolean,
): string => {
  const unseen = failed - problems.length
  return [
    isDry ? `can be imported: ${imported}. Nothing was written` : `imported: ${imported}`,
    shortened > 0 && `  of these, shortened to session.maxLifetime: ${shortened}`,
    existing > 0 && `there already: ${existing}`,
    ended > 0 && `ended or expired in Sojourn since, and left so: ${ended}`,
    expired > 0 && `expired: ${expired}`,
    failed > 0 && `not possible: ${failed}`,
    ...problems.map((problem) => `  ${printable(problem)}`),
    unseen > 0 && `  … and ${unseen} more`,
  ]
    .filter((line) => line !== false)
    .join('\n')
}
