/**
 * The console's client for the admin API of the server that delivered the page. It supports the three kinds of
 * response: a JSON value, JSON lines, and Server-Sent Events.
 */
import type { ADMIN_ROUTES, AdminAnswer, AdminLine, AdminRequest, ConsoleCall } from '@sojourn/wire'

/** A stream that is silent this long counts as lost. The server sends something at least every five seconds. */
const MAX_SILENCE_MS = 12_000
export const RETRY_MS = 1_000

/** Dispatched on the window when the server no longer accepts the sign-in. */
export const SIGNED_OUT = 'signedout'

interface ErrorBody {
  readonly error?: { readonly code: string; readonly message: string }
}

/** Returns a response body, or throws the error that it contains, with the error's code as `name`. */
const throwIfError = <T>(body: T): T => {
  const { error } = body as ErrorBody
  if (error?.code === undefined) return body
  if (error.code === 'TOKEN_REFUSED') dispatchEvent(new Event(SIGNED_OUT))
  throw Object.assign(new Error(error.message.replace(`${error.code}: `, '')), { name: error.code })
}

const noAnswer = (): never => {
  throw new Error('the server does not answer')
}

/** Fetches a path of the API. It throws unless the response is successful. */
export const request = async (path: string, init: RequestInit = {}): Promise<Response> => {
  const response = await fetch(`api/${path}`, init).catch(noAnswer)
  if (response.ok) return response
  throwIfError(await response.json().catch(() => ({})))
  throw new Error(`a proxy in front of the server answers with HTTP ${response.status}`)
}

type Method<N extends ConsoleCall> = (typeof ADMIN_ROUTES)[N]['method']
type Call<N extends ConsoleCall> = [method: Method<N>, name: N, input: AdminRequest<N>, signal?: AbortSignal]

const send = (method: string, name: string, input: object, signal: AbortSignal | null = null) =>
  method === 'POST'
    ? request(name, { method, body: JSON.stringify(input), signal })
    : request(`${name}?${new URLSearchParams(Object.entries(input))}`, { signal })

/** Makes a call and returns its JSON response. */
export const ask = async <N extends ConsoleCall>(...call: Call<N>): Promise<AdminAnswer<N>> =>
  (await send(...call)).json()

/** Yields the body of a response as it arrives, split at a separator. */
const split = async function* ({ body }: Response, separator: string): AsyncGenerator<string> {
  const reader = body!.pipeThrough(new TextDecoderStream()).getReader()
  try {
    for (let rest = ''; ;) {
      const { done, value } = await reader.read().catch(noAnswer)
      if (done) return
      const parts = (rest + value).split(separator)
      rest = parts.pop()!
      yield* parts
    }
  } finally {
    reader.cancel().catch(() => {})
  }
}

/** Makes a call and yields the JSON lines of its response. */
export const lines = async function* <N extends ConsoleCall>(...call: Call<N>): AsyncGenerator<AdminLine<N>> {
  for await (const line of split(await send(...call), '\n')) yield throwIfError(JSON.parse(line))
}

export const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

interface Subscriber<T> {
  /** The id of the last event, which the subscription updates and resumes from. */
  readonly position: { current: string }
  opened(): void
  received(data: T): void
  failed(error: Error): void
}

/**
 * Follows Server-Sent Events, and reconnects, until the signal aborts. `EventSource` is not used because it hides the
 * reason for a refusal, gives up after a proxy error, and never notices a silent server.
 */
export const subscribe = async <T>(path: string, signal: AbortSignal, subscriber: Subscriber<T>): Promise<void> => {
  const { position } = subscriber
  while (!signal.aborted) {
    const silence = new AbortController()
    const startTimeout = () => setTimeout(() => silence.abort(), MAX_SILENCE_MS)
    let timer = startTimeout()
    try {
      const headers = position.current ? { 'last-event-id': position.current } : {}
      const response = await request(path, { headers, signal: AbortSignal.any([signal, silence.signal]) })
      subscriber.opened()
      for await (const message of split(response, '\n\n')) {
        clearTimeout(timer)
        timer = startTimeout()
        const fields = message.split('\n').map((line) => /^(\w*): ?(.*)/s.exec(line)?.slice(1) ?? [])
        const { id, event, data } = Object.fromEntries(fields)
        if (event === 'failed') throwIfError(JSON.parse(data))
        if (id) position.current = id
        if (data && !event) subscriber.received(JSON.parse(data))
      }
      noAnswer()
    } catch (error) {
      if (!signal.aborted) subscriber.failed(error as Error)
    }
    clearTimeout(timer)
    await pause(RETRY_MS)
  }
}
