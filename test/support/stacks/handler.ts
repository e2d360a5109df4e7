/** The app behind a middleware stack. It runs the steps of a request, and records the session that it sees. */
import { once } from 'node:events'
import { Readable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import type { AnyData } from '@sojourn/core'
import type { Step } from './history.js'
import type { Context } from './hosts.js'

const FIELDS = ['user', 'note', 'cart', 'views', 'file', 'returnTo']
const LONG = 'x'.repeat(70_000)

/** One request. */
export interface Work {
  readonly name: string
  readonly steps: readonly Step[]
  readonly trace: unknown[]
  /** Resolves when the browser has this many characters of the body. */
  received(length: number): Promise<void>
}

export const dataOf = (session: AnyData): string => JSON.stringify(FIELDS.map((field) => session[field] ?? null))

export const call = (session: AnyData, name: string) =>
  new Promise<void>((resolve, reject) => {
    // Otherwise, express-session would save the expiry that it had read.
    session.touch?.()
    session[name]((error: unknown) => (error ? reject(error) : resolve()))
  })

const CHANGES: Partial<Record<Step, (session: AnyData, value: string, holder: AnyData) => unknown>> = {
  write: (session, note) => void Object.assign(session, { note }),
  push(session, value) {
    session.cart ??= []
    session.cart.push(value)
  },
  count: (session) => void Object.assign(session, { views: (session.views ?? 0) + 1 }),
  // These two leave a note. An empty session gets no cookie, as the manual says, and so takes no change after the headers.
  unset: (session, note) => void delete Object.assign(session, { note }).cart,
  logout: (session, note) => void delete Object.assign(session, { note }).user,
  save: (session) => call(session, 'save'),
  pause: () => turn(),
  destroy: (session) => call(session, 'destroy'),
  login: (session, user) => void Object.assign(session, { user }),
  'login with regenerate': (session, user, holder) =>
    call(session, 'regenerate').then(() => Object.assign(holder.session, { user })),
  async reload(session, note) {
    await call(Object.assign(session, { note }), 'save')
    // Only Express has it.
    if (session.reload) await call(session, 'reload')
  },
}

const codeOf = (act: () => unknown): unknown => {
  try {
    act()
    return 'no error'
  } catch (error) {
    return /HEADERS_SENT/.test((error as AnyData).code) ? 'headers sent' : String(error)
  }
}

export const handle = async ({ holder, raw, send }: Context, { name, steps, trace, received }: Work) => {
  let [response, written, isDestroyed] = [undefined as AnyData, 0, false]
  const out = () => {
    if (response === undefined) raw().setHeader('content-type', 'text/plain')
    response ??= raw()
    return response
  }
  const write = (text: string) => {
    written += text.length
    // `once` of compression's response never removes its listener, but `on` works.
    return out().write(text) || new Promise((resolve) => response.on('drain', resolve))
  }
  const answers: Partial<Record<Step, (value: string) => unknown>> = {
    part: write,
    'long part': () => write(LONG),
    writeHead: () => void out().writeHead(201, { 'set-cookie': 'theme=dark', 'x-app': name }),
    flushHeaders: () => out().flushHeaders(),
    flush() {
      response.flush?.()
      return received(written)
    },
    'set header': () => void trace.push(codeOf(() => response.setHeader('x-app', 'too late'))),
    end: (value) => void out().end(value),
    pipe(value) {
      const source = Readable.from([value, LONG, value])
      source.pipe(out())
      return once(source, 'end')
    },
    send: (value) => void send(200, value),
    'send twice'(value) {
      out().end(value)
      trace.push(codeOf(() => Object.assign(response, { statusCode: 404 }).setHeader('content-length', 0)))
    },
    throw: () => void (response ? response.end('failed') : send(500, 'failed')),
  }
  trace.push(dataOf(holder.session))
  for (const [index, step] of steps.entries()) {
    const value = `${name}.${index}`
    // express-session leaves no session after `destroy`.
    const done = answers[step] ? answers[step](value) : isDestroyed || CHANGES[step]!(holder.session, value, holder)
    isDestroyed ||= step === 'destroy'
    if (done instanceof Promise) await done
    if (response?.begun) await response.begun
    if (response && step !== 'end' && step !== 'throw' && step !== 'pipe') trace.push([step, response.headersSent])
  }
}
