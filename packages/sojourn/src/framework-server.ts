/**
 * Finds the HTTP server of a framework that hides it and has no shutdown hook (Next.js, React Router), so that the
 * process's regions close after the server's last request (ADR 74). Node.js announces each request with its server.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { closeShared, isLongLived, isProduction, node, WorkCounter } from '@sojourn/core/internal'

interface RequestStart {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly server: Server
}

/** Counts the saves that follow their responses, for which the closing waits. */
export const pendingSaves = new WorkCounter()

/** The latest request. A process may have other servers, such as one for metrics. */
let latest: { readonly host: string | undefined; readonly server: Server } | undefined
let closing: Promise<void> | undefined

const remember = ({ request, server }: RequestStart): void => {
  if (closing === undefined) latest = { host: request.headers.host, server }
}

const subscribed = new Set<unknown>()

/** Calls a listener for each HTTP request of this process, before the framework sees it. Repeating this does nothing. */
export const watchRequests = (listener: (start: RequestStart) => void = remember): void => {
  if (!isLongLived || subscribed.has(listener)) return
  subscribed.add(listener)
  node!.getBuiltinModule('node:diagnostics_channel').subscribe('http.server.request.start', listener as () => void)
}

/**
 * In production, closes the regions when the server of this request has closed. It needs {@link watchRequests}.
 * @param host the request's `Host` header
 * @returns a promise of that closing, or undefined while the server is not known
 */
export const closeWithServer = (host: string | null): Promise<void> | undefined => {
  if (closing || latest?.host !== host || !isProduction()) return closing
  const { server } = latest
  closing = new Promise((resolve) => server.once('close', resolve))
    .then(() => pendingSaves.idle())
    .then(closeShared)
    .catch(console.error)
  return closing
}
