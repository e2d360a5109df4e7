/**
 * Closes the process's regions after the last request, where the framework owns the HTTP server (ADR 74). SvelteKit
 * emits an event. Next.js and React Router hide their server, but Node.js announces it with each request.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { closeShared, isLongLived, isProduction, node, pause, systemClock, WorkCounter } from '@sojourn/core/internal'

interface RequestStart {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly server: Server
}

const MAX_WAIT_FOR_SAVES_MS = 10_000

/** Counts the saves that follow their responses, for which the closing waits. */
export const pendingSaves = new WorkCounter()

const closeRegions = () => closeShared().catch(console.error)

/** Closes the regions when `process` emits this event. Repeating this does nothing. */
export const closeAtEvent = (name: string): void => {
  if (isLongLived) node!.off(name, closeRegions).on(name, closeRegions)
}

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

const waitForSaves = async (): Promise<void> => {
  const limit = pause(systemClock, MAX_WAIT_FOR_SAVES_MS)
  limit.timer.hold()
  await Promise.race([pendingSaves.idle(), limit.over])
  limit.end()
}

/**
 * In production, closes the regions when the server of this request has closed. It needs {@link watchRequests}.
 * @param host the request's `Host` header
 * @returns a promise of that closing, or undefined while the server is not known
 */
export const closeWithServer = (host: string | null): Promise<void> | undefined => {
  if (closing || latest?.host !== host || !isProduction()) return closing
  const { server } = latest
  closing = new Promise((resolve) => server.once('close', resolve)).then(waitForSaves).then(closeRegions)
  return closing
}
