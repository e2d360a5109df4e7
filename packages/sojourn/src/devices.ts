/** The entry point `sojourn/devices`: a page on which users see their devices, and log them out. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { SojournError } from '@sojourn/core'
import { type DevicesOptions, devices } from '@sojourn/middleware'

export type { DevicesOptions, DeviceTexts } from '@sojourn/middleware'

export interface RequestWithSession extends IncomingMessage {
  readonly session?: { readonly id?: string | undefined } | null
}

/**
 * Returns the page's handler for Express and other Node.js servers. Mount it after their session middleware.
 * @example app.use('/devices', devicesRouter({ sessions }))
 * @throws INVALID_OPTION
 */
export const devicesRouter = (options: DevicesOptions) => {
  const handleRequest = devices(options)
  return (request: RequestWithSession, response: ServerResponse, next: (error?: unknown) => void): void => {
    if (typeof response.writeHead !== 'function')
      throw new SojournError('INVALID_OPTION', 'devicesRouter is for Express. Here, respond with devicesHandler')
    handleRequest(request, request.session)
      .then(({ status, headers, body }) => response.writeHead(status, headers).end(body))
      .catch(next)
  }
}

/**
 * Returns the page's handler for other frameworks. It takes a request of Fetch or of Node.js.
 * @example app.all('/devices', (c) => answerDevices(c.req.raw, c.get('session')))
 * @throws INVALID_OPTION
 */
export const devicesHandler = (options: DevicesOptions) => {
  const handleRequest = devices(options)
  return async (
    request: Request | IncomingMessage,
    session: { readonly id?: string | undefined } | undefined,
  ): Promise<Response> => {
    const { status, headers, body } = await handleRequest(request, session)
    return new Response(status === 303 ? null : body, { status, headers })
  }
}
