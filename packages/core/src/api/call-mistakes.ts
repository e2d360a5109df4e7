/**
 * The warnings for calls that succeed, but do not do what the app meant. Some mistakes show only in a call's result.
 * To stay small, the bundle for edge functions leaves this file out, and warns only of surplus arguments.
 */
import { isPlainObject, sameValue } from '../document/value.js'
import { warnOnce } from '../errors/warning.js'
import type { CallOptions } from './call.js'
import { CALL_SIGNATURES } from './call-signatures.js'
import type { CallName } from './calls.js'
import { type LenientParameter, type MethodSignatures, withArgumentWarnings } from './ignored-arguments.js'
import type { Session, SessionApi } from './session.js'
import { hasHandleForm, isGenerated } from './session-id.js'

const SUBJECT: LenientParameter = {
  name: 'subject',
  allowed: 'the id of a user, not of a session',
  takes: (value) => typeof value !== 'string' || !isGenerated(value),
}

/**
 * Adds the warnings to the object that an app gets.
 * @param others the signatures of its methods beyond those of a client
 * @param declaredMerge its option `session.merge`
 */
export const withCallWarnings = <T extends SessionApi>(
  sessions: T,
  others: MethodSignatures = {},
  declaredMerge: readonly string[] = [],
): T => {
  const details = {
    count: { advice: 'It counts all sessions. For those of one user, call sessionsOf(subject)' },
    sessions: {
      advice: 'It lists all sessions. To stop early, leave the loop. For one user, call sessionsOf(subject)',
    },
    sessionsOf: { parameters: [SUBJECT] },
    endSubject: { parameters: [SUBJECT, 'options'] },
    get: { review: handleReview(sessions, 'get') },
    touch: { review: handleReview(sessions, 'touch') },
    end: { review: handleReview(sessions, 'end') },
    create: { review: createReview(declaredMerge) },
    update: { review: reviewUpdate },
    replace: { review: reviewUpdate },
  }
  const signatures = { ...CALL_SIGNATURES, ...others }
  for (const [name, detail] of Object.entries(details)) signatures[name] = { ...signatures[name]!, ...detail }
  return withArgumentWarnings(sessions, signatures)
}

/** An app's own ids can look like handles. It pays for at most this many lookups in each process. */
const MAX_HANDLE_LOOKUPS = 16
let handleLookups = 0

/** Warns if a call has found no session because its id is the handle of one. */
const handleReview =
  (sessions: SessionApi, name: CallName) =>
  (result: Promise<unknown>, args: readonly unknown[]): Promise<unknown> => {
    const id = args[0]
    if (typeof id !== 'string' || !hasHandleForm(id) || handleLookups >= MAX_HANDLE_LOOKUPS) return result
    return result.then(async (found) => {
      if (!found && handleLookups++ < MAX_HANDLE_LOOKUPS && (await sessions.isLive(id).catch(() => false)))
        warnOnce(
          'SOJOURN_HANDLE_AS_ID',
          `${name}(id) did nothing, because it got the handle of a session, as lists and events have it. With a handle, call updateHandle, endHandle, isLive, or a region's inspect`,
        )
      return found
    })
  }

/**
 * The latest session that this process has created with `merge`, and the fields that the option names. `create` itself
 * does not warn, because an app may rightly pass the option to every write.
 */
let createdWithMerge: { readonly session: Session; readonly paths: readonly Path[] } | undefined

const createReview =
  (declared: readonly string[]) =>
  (result: Promise<Session>, args: readonly unknown[]): Promise<Session> => {
    const merge = (args[1] as CallOptions | undefined)?.merge
    if (!Array.isArray(merge)) return result
    return result.then((session) => {
      const isDeclared = (path: Path) =>
        declared.some((pointer) => pathOf(pointer).every((key, at) => key === path[at]))
      createdWithMerge = { session, paths: merge.map(pathOf).filter((path) => !isDeclared(path)) }
      return session
    })
  }

/** The keys of a JSON pointer, up to its first `*`. */
type Path = readonly string[]

const pathOf = (pointer: string): Path =>
  pointer
    .split('/*')[0]!
    .split('/')
    .slice(1)
    .map((key) => key.replaceAll('~1', '/').replaceAll('~0', '~'))

const valueAt = (data: unknown, path: Path): unknown => path.reduce((value, key) => Object(value)[key], data)

/** Warns if a write without `merge` has changed one of those fields. */
const reviewUpdate = (result: Promise<Session>, args: readonly unknown[]): Promise<Session> => {
  if (createdWithMerge === undefined || createdWithMerge.session.id !== args[0]) return result
  const { session, paths } = createdWithMerge
  const [, written, options] = args as [string, unknown, CallOptions | undefined]
  if (options?.merge) {
    createdWithMerge = undefined
    return result
  }
  const writtenPaths = paths.filter((path) => !isPlainObject(written) || valueAt(written, path) !== undefined)
  return result.then((updated) => {
    if (writtenPaths.some((path) => !sameValue(valueAt(updated.data, path), valueAt(session.data, path))))
      warnOnce(
        'SOJOURN_MERGE_AT_CREATE',
        'the option `merge` of create applies to that call only, and a later write of the field did not have it. Declare it in `session.merge` of every region or server instead, or pass it to each write',
      )
    return updated
  })
}
