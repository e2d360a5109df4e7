/** Answers reads whose result the client caches. */
import type { SessionApi } from '@sojourn/core/internal'
import { resolveId, sessionKey } from '@sojourn/core/internal'
import { type Answer, type ClientRequest, callOf, type GetRequest } from '@sojourn/wire'
import { type AnswerOptions, answerOf, answerRequest, resultOf, type Shows } from './answers.js'
import type { ConnectionHost } from './connection-host.js'
import type { Watcher, Watches } from './watches.js'

/**
 * Reads a session, and notifies the client of the next change.
 * @param shows what the client can take of a session, see `answers.ts`
 * @throws the errors of the session API
 */
export const answerWatched = async (
  sessions: SessionApi,
  watches: Watches,
  request: GetRequest,
  watcher: Watcher,
  shows: Shows,
): Promise<Answer> => {
  const key = sessionKey(request.id)
  // An older client names a session by the hash of the whole id, and would not recognise the key of an id with a secret.
  const watch = shows || resolveId(request.id).secret === undefined ? watches.watch(key, watcher) : undefined
  if (watch === undefined) return answerRequest(sessions, request, { shows })
  try {
    return await answerRequest(sessions, request, { isWatched: () => watches.use(key, watch), shows })
  } finally {
    watches.unwatch(key, watch)
  }
}

/** The next request of a user often reaches the same process. */
const AGAIN = { type: 'get', watch: true, choices: { read: 'local' } } as const

/**
 * Makes a write, and grants a copy of the changed session to a process of the region.
 * @param holder the process, which has dropped its former copy; undefined for an ordinary client
 * @throws the errors of the session API
 */
export const answerWrite = async (
  sessions: SessionApi,
  { watches, levels }: Pick<ConnectionHost, 'watches' | 'levels'>,
  request: ClientRequest,
  holder: Watcher | undefined,
  options: AnswerOptions,
): Promise<Answer> => {
  if (holder === undefined || !('id' in request)) return answerRequest(sessions, request, options)
  const { number, id } = request
  watches.release(sessionKey(id), holder)
  const made = await resultOf(sessions, request, options.caller)
  // Copies answer reads without a level.
  if (callOf(request).gives !== 'session' || levels.read !== 'local') return answerOf(request, made, options)
  const again = { ...AGAIN, number, id }
  // The write is done, even if its shard has moved since. An error would let its caller repeat it.
  const found = await answerWatched(sessions, watches, again, holder, options.shows ?? false).catch(() => undefined)
  return found === undefined || found.type === 'none' ? answerOf(request, made, options) : found
}
