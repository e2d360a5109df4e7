/**
 * Stops the process's regions where the framework owns the HTTP server: they drain when the server stops
 * listening, and close after its last request. The frameworks hide their server, but Node.js announces it with each
 * request. SvelteKit also emits an event at the end.
 *
 * A listener for `SIGTERM` would close the region before the last request, and would keep an app from exiting. Closing
 * with any HTTP server would break tests, which start one for each request.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import {
  closeShared,
  drainShared,
  isLongLived,
  isProduction,
  node,
  pause,
  systemClock,
  Task,
  WorkCounter,
} from '@sojourn/core/internal'

interface RequestStart {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly server: Server
}

const MAX_WAIT_FOR_SAVES_MS = 10_000
/** How often a server is checked for the start of its closing, for which Node.js has no event. */
const LISTENING_POLL_MS = 250

/** Counts the saves that run after their responses. The regions are closed only when those are done. */
export const pendingSaves = new WorkCounter()

const closeRegions = () => closeShared().catch(console.error)

/** Closes the regions when `process` emits this event. Repeating this does nothing. */
export const closeAtEvent = (name: string): void => {
  if (isLongLived) node!.off(name, closeRegions).on(name, closeRegions)
}

/**
 * The host and server of the latest request. They identify the framework's server among others, such as one for
 * metrics.
 */
let latest: { readonly host: string | undefined; readonly server: Server } | undefined
/** The framework's server, once a request has shown it. */
let frameworkServer: Server | undefined
/** Resolves when the regions have closed after that server. */
let closing: Promise<void> | undefined

const rememberLatest = ({ request, server }: RequestStart): void => {
  if (frameworkServer === undefined) latest = { host: request.headers.host, server }
}

/** The listeners that {@link watchRequests} has added. */
const subscribed = new Set<unknown>()

/**
 * Calls a listener for each HTTP request of this process, before the framework sees it. Repeating this does nothing.
 */
export const watchRequests = (listener: (start: RequestStart) => void = rememberLatest): void => {
  if (!isLongLived || subscribed.has(listener)) return
  subscribed.add(listener)
  node!.getBuiltinModule('node:diagnostics_channel').subscribe('http.server.request.start', listener as () => void)
}

/** Waits for the saves that follow their responses, within a limit. */
const waitForSaves = async (): Promise<void> => {
  const limit = pause(systemClock, MAX_WAIT_FOR_SAVES_MS)
  limit.timer.hold()
  await Promise.race([pendingSaves.idle(), limit.over])
  limit.end()
}

/**
 * In production, drains the regions when the server of this request stops listening. An open stream can keep it from
 * closing until the process is killed. It needs {@link watchRequests}.
 * @param host the request's `Host` header
 */
export const drainWithServer = (host: string | null): void => {
  if (frameworkServer || latest?.host !== host || !isProduction()) return
  const { server } = latest
  frameworkServer = server
  // A server that gets its connections from elsewhere never listens.
  if (!server.listening) return
  const polling = new Task(systemClock)
  polling.every(LISTENING_POLL_MS, () => {
    if (server.listening) return
    polling.close()
    drainShared()
  })
}

/**
 * Like {@link drainWithServer}, and closes the regions when that server has closed.
 * @returns a promise of that closing, or undefined while the server is not known
 */
export const closeWithServer = (host: string | null): Promise<void> | undefined => {
  drainWithServer(host)
  const server = frameworkServer
  if (closing || server === undefined) return closing
  closing = new Promise((resolve) => server.once('close', resolve)).then(waitForSaves).then(closeRegions)
  return closing
}
