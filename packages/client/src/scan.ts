/** Pages through the result of `sessions` or `sessionsOf` over a WebSocket, only as fast as the caller consumes it. */
import { SojournError } from '@sojourn/core/internal'
import { type ClientRequest, callOf, type PageAnswer, type SubjectPageAnswer, UNNUMBERED } from '@sojourn/wire'
import { unexpectedAnswerError } from './answers.js'
import type { AnswerHandler } from './calls.js'
import type { Route } from './route.js'
import { authOf, SessionSnapshot } from './session-snapshot.js'

/** The client's way to its main server. */
export interface ScanLink {
  readonly route: Route
  call<R>(request: ClientRequest, finish: AnswerHandler<R>): Promise<R>
}

/**
 * Yields all entries.
 * @param stepType requests each page after the first
 * @param entryOf runs when a page arrives, while its bytes are valid
 * @throws FRAME_UNEXPECTED; CONNECTION_LOST if the connection closes, because only that server has the cursor
 */
async function* scan<S, E>(
  { route, call }: ScanLink,
  firstRequest: ClientRequest,
  stepType: 'step' | 'stepOf',
  pageType: 'page' | 'pageOf',
  entryOf: (sent: S) => E,
): AsyncGenerator<E> {
  const requestPage = (request: ClientRequest) =>
    call(request, (answer, channel) => {
      if (answer.type !== pageType) throw unexpectedAnswerError(answer)
      const { number, isLast, sessions } = answer as PageAnswer | SubjectPageAnswer
      return { page: { number, isLast, entries: (sessions as readonly S[]).map(entryOf) }, channel }
    })
  let { page, channel } = await requestPage(firstRequest)
  const { number: scanNumber } = page
  try {
    for (;;) {
      yield* page.entries
      if (page.isLast) return
      if (route.current !== channel)
        throw new SojournError(
          'CONNECTION_LOST',
          `${callOf(firstRequest).name}: the connection of this scan has ended. Start the scan again`,
        )
      page = (await requestPage({ type: stepType, number: UNNUMBERED, scan: scanNumber })).page
    }
  } finally {
    // Free the server's cursor if the caller stopped early.
    if (!page.isLast) channel.send({ type: 'leave', scan: scanNumber })
  }
}

export async function* scanAll(link: ScanLink) {
  const entryOf = (sent: PageAnswer['sessions'][number]) =>
    [sent.key, new SessionSnapshot({ ...sent, objects: [] })] as const
  const entries = scan(link, { type: 'scan', number: UNNUMBERED }, 'step', 'page', entryOf)
  for await (const [handle, { data, createdAt, expiresAt }] of entries) yield { handle, data, createdAt, expiresAt }
}

const deviceOf = ({ handle, createdAt, lastUsedAt, expiresAt, more }: SubjectPageAnswer['sessions'][number]) => {
  const { device, auth, region, loggedInAt, firstHandle } = more
  return {
    handle,
    ...(device !== undefined && { device }),
    createdAt,
    lastUsedAt,
    expiresAt,
    ...(auth && { auth: authOf(auth) }),
    ...(loggedInAt !== undefined && { loggedInAt }),
    ...(region !== undefined && { region }),
    ...(firstHandle !== undefined && { firstHandle }),
  }
}

export const scanSubject = (link: ScanLink, subject: string) =>
  scan(link, { type: 'sessionsOf', number: UNNUMBERED, subject }, 'stepOf', 'pageOf', deviceOf)
