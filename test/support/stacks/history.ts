/** Random stacks of middleware, and the requests that one browser sends through them. */
import * as fc from 'fast-check'

export const IDLE_MS = 1_800_000

const LAYERS = ['compression', 'helmet', 'nocache', 'no CDN', 'cors', 'morgan', 'multer', 'static'] as const
export type Layer = (typeof LAYERS)[number]

/** These need no new cookie, so they may follow the headers. */
const CHANGES = ['write', 'push', 'count', 'unset', 'save', 'pause', 'destroy'] as const
const EARLY = [...CHANGES, 'login', 'login with regenerate', 'logout', 'reload'] as const
/** At `flush`, the handler waits until the browser has all that was written. */
const STREAMING = ['part', 'long part', 'flush', 'set header'] as const
const ENDINGS = ['end', 'pipe', 'send', 'send twice', 'throw'] as const

export type Step = (typeof EARLY | typeof STREAMING | typeof ENDINGS)[number] | 'writeHead' | 'flushHeaders'

export interface Plan {
  /** A guard sends guests from an account to the login. An upload takes most of an idle timeout. */
  readonly kind: 'page' | 'head' | 'account' | 'upload' | 'file' | 'preflight' | 'socket'
  /** The time since the previous request, in idle timeouts. */
  readonly wait: number
  readonly steps: readonly Step[]
}

export interface History {
  /** The middleware before and after the session's. */
  readonly before: readonly Layer[]
  readonly after: readonly Layer[]
  readonly encoding: 'gzip' | 'identity'
  readonly hasSubject: boolean
  readonly hasLock: boolean
  /** Turns of the event loop that a write of the store takes. */
  readonly storeTurns: number
  readonly requests: readonly Plan[]
}

const some = <T>(maxLength: number, ...values: T[]) => fc.array(fc.constantFrom(...values), { maxLength })

const whole = fc.constantFrom<Step[]>(['send'], ['end'], ['pipe'], ['send twice'], ['throw'])
const streamed = fc
  .tuple(
    fc.constantFrom<Step>('part', 'part', 'long part', 'writeHead', 'flushHeaders'),
    some<Step>(4, ...STREAMING, 'flush', 'write', ...CHANGES),
    fc.constantFrom<Step>('end', 'end', 'pipe', 'throw'),
  )
  .map(([first, middle, last]) => [first, ...middle, last])

const plans: fc.Arbitrary<Plan> = fc
  .record({
    kind: fc.constantFrom('page', 'page', 'page', 'page', 'head', 'account', 'upload', 'file', 'preflight', 'socket'),
    wait: fc.constantFrom(0, 0, 0.6, 0.6, 0.6, 0.6, 0.6, 2.5),
    early: some<Step>(3, ...EARLY, 'login', 'write'),
    answer: fc.oneof(whole, streamed),
  })
  .map(({ kind, wait, early, answer }) => ({
    kind,
    // As the manual says, public responses renew no cookie. Neither does an upgrade.
    wait: ['file', 'preflight', 'socket'].includes(kind) ? 0 : wait,
    steps: [...early, ...(kind === 'head' ? (['send'] as const) : answer)],
  }))

export const histories: fc.Arbitrary<History> = fc
  .record({
    stack: fc.shuffledSubarray([...LAYERS]),
    place: fc.nat(LAYERS.length),
    encoding: fc.constantFrom('gzip', 'gzip', 'identity'),
    hasSubject: fc.boolean(),
    hasLock: fc.constantFrom(false, false, true),
    storeTurns: fc.constantFrom(0, 1, 5),
    requests: fc.array(plans, { minLength: 1, maxLength: 4 }),
  })
  .map(({ stack, place, ...others }) => {
    const at = place % (stack.length + 1)
    return { before: stack.slice(0, at), after: stack.slice(at), ...others }
  })
