/** Pages through the result of `sessions` or `sessionsOf` over a WebSocket, only as fast as the caller consumes it. */
import { SojournError } from '@sojourn/core/internal'
import { type ClientRequest, UNNUMBERED } from '@sojourn/wire'
import type { SuccessAnswer } from './calls.js'
import type { Channel } from './channel.js'
import type { Uplink } from './uplink.js'

interface Page<S> {
  readonly number: number
  readonly sessions: readonly S[]
  readonly isLast: boolean
}

export interface ScanOptions<S> {
  /** Names the call in errors. */
  readonly name: string
  /** Requests the first page. */
  readonly firstRequest: ClientRequest
  /** Requests each further page. */
  readonly nextPageType: 'step' | 'stepOf'
  /** @throws FRAME_UNEXPECTED */
  readonly pageIn: (answer: SuccessAnswer) => Page<S>
}

/** Yields all entries. @throws CONNECTION_LOST if the connection closes, because only that server has the cursor */
export async function* scan<S>(
  uplink: Uplink,
  { name, firstRequest, nextPageType, pageIn }: ScanOptions<S>,
): AsyncGenerator<S> {
  let scanChannel: Channel | undefined
  let page = await uplink.call(firstRequest, uplink.deadline(), (answer, channel) => {
    scanChannel = channel
    return pageIn(answer)
  })
  const { number: scanNumber } = page
  try {
    for (;;) {
      yield* page.sessions
      if (page.isLast) return
      if (uplink.channel !== scanChannel)
        throw new SojournError(
          'CONNECTION_LOST',
          `${name}: the connection of this scan has ended. Start the scan again`,
        )
      const nextRequest = { type: nextPageType, number: UNNUMBERED, scan: scanNumber } as const
      page = await uplink.call(nextRequest, uplink.deadline(), pageIn)
    }
  } finally {
    // Free the server's cursor if the caller stopped early.
    if (!page.isLast) scanChannel?.send({ type: 'leave', scan: scanNumber })
  }
}
