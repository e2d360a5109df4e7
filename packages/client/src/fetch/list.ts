/** Streams the result of `sessions` or `sessionsOf` over `fetch`, only as fast as the caller consumes it. */

import { isSojournError, SojournError } from '@sojourn/core'
import type { CallDeclaration } from '@sojourn/core/internal'
import { errorOf, itemOf } from './results.js'
import type { FetchContext } from './survey.js'

/**
 * Yields the entries of a list from the first address that answers.
 * @param json the call, as JSON
 * @throws UNAVAILABLE; CONNECTION_LOST if the response ends early, because no other server can continue the list
 */
export async function* listFrom(
  { settings, choice }: FetchContext,
  { name }: CallDeclaration,
  json: string,
): AsyncGenerator<unknown, undefined> {
  const { clock, timeoutMs } = settings
  const failureReasons: string[] = []
  for (const address of choice.order) {
    const aborter = new AbortController()
    const answers = address.post({ calls: [json] }, aborter.signal)
    let hasBegun = false
    let isComplete = false
    try {
      for (;;) {
        const timer = clock.after(timeoutMs, () => aborter.abort())
        timer.hold()
        const { value: answer } = await answers.next().finally(() => timer.cancel())
        if (answer === undefined && isComplete) return undefined
        if (answer === undefined) throw new SojournError('CONNECTION_LOST', 'the answer is incomplete')
        if (answer.error) throw errorOf(answer.error)
        hasBegun = true
        // An answer without an item marks the end of the list.
        isComplete = answer.item === undefined
        if (!isComplete) yield itemOf(answer.item as object)
      }
    } catch (error) {
      if (!isSojournError(error, 'CONNECTION_LOST') && !isSojournError(error, 'UNAVAILABLE')) throw error
      if (hasBegun)
        throw new SojournError(
          'CONNECTION_LOST',
          `${name}: the connection of this list has ended. Start the list again`,
        )
      failureReasons.push(`${address.url} (${error.message})`)
    } finally {
      // Abort only an unfinished response. After a complete one, the runtime can reuse the connection.
      if (!isComplete) aborter.abort()
    }
  }
  throw new SojournError('UNAVAILABLE', `${name}: the client reaches no server: ${failureReasons.join('; ')}`)
}
