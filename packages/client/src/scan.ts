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
 * @throws FRAME_UNEXPECTED; CONNECTION_LOST if the connection closes, because only that server has the cursor
 */
async function* scan<P extends PageAnswer | SubjectPageAnswer>(
  { route, call }: ScanLink,
  firstRequest: ClientRequest,
  stepType: 'step' | 'stepOf',
  pageType: P['type'],
): AsyncGenerator<P['sessions'][number]> {
  const requestPage = (request: ClientRequest) =>
    call(request, (answer, channel) => {
      if (answer.type !== pageType) throw unexpectedAnswerError(answer)
      return { page: answer as P, channel }
    })
  let { page, channel } = await requestPage(firstRequest)
  const { number: scanNumber } = page
  try {
    for (;;) {
      yield* page.sessions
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
  const entries = scan<PageAnswer>(link, { type: 'scan', number: UNNUMBERED }, 'step', 'page')
  for await (const { key, createdAt, expiresAt, data } of entries) {
    const snapshot = new SessionSnapshot({ data, objects: [], createdAt, expiresAt })
    yield { handle: key, data: snapshot.data, createdAt, expiresAt }
  }
}

export async function* scanSubject(link: ScanLink, subject: string) {
  const entries = scan<SubjectPageAnswer>(link, { type: 'sessionsOf', number: UNNUMBERED, subject }, 'stepOf', 'pageOf')
  for await (const { handle, createdAt, lastUsedAt, expiresAt, more } of entries) {
    const { device, auth, region, loggedInAt, firstHandle } = more
    yield {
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
}
