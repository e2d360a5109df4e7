/** The table of session calls, from which methods and requests are derived. */
import { CALL_NAMES, CALLS, Call, type CallName, type Lifetimes, SessionCalls } from '@sojourn/core/internal'
import { callFromRequest, callOf, requestOf } from '@sojourn/wire'
import { describe, expect, it } from 'vitest'
import { requestFor } from '#support/example-calls.js'

const HANDLE = 'ab'.repeat(16)
const ARGUMENTS = {
  id: 'an-id',
  handle: HANDLE,
  subject: 'ada',
  data: { n: 1 },
  patch: { n: null },
  next: { n: 2 },
  changes: { edit: ['fields', false, 'n', ['set', 2]], base: {}, replaced: ['n'] },
  path: '/n',
  by: 3,
} as const

/** All options of each type, as a server reads them, with durations in milliseconds. */
const OPTIONS: { readonly [name in CallName]?: object } = {
  create: { id: 'mine', subject: 'ada', device: 'Firefox', idleTimeout: 1_000, maxLifetime: 2_000, atomic: ['/user'] },
  get: { read: 'all', after: 'ab.1', timeout: 5 },
  open: { read: 'all', timeout: 5 },
  save: { write: 'majority', counters: ['/n'] },
  update: { write: 2, timeout: 5, touch: false, idleTimeout: 1_000, atomic: ['/user'] },
  replace: { write: 'majority', base: { n: 1 }, counters: ['/n'], assigned: ['/user'] },
  increment: { write: 'local', touch: false },
  touch: { idleTimeout: 1_000 },
  end: { reason: 'revoked' },
  elevate: { subject: 'ada', auth: { amr: ['pwd'], sid: 's' }, maxLifetime: 2_000 },
  rotate: { grace: 1_000 },
  updateHandle: { read: 'all', touch: true },
  endHandle: { reason: 'revoked', write: 'all' },
  endOthers: { reason: 'revoked' },
  endSubject: { except: [HANDLE], sid: 's' },
  endAll: { timeout: 5 },
  turn: { step: 'take', ticket: HANDLE, place: 7, pollMs: 5 },
  replacedBy: { set: 'a login', unlessSet: true },
  recentEnds: { since: ['ab.1'] },
}

class Recorder extends SessionCalls {
  constructor(calls: unknown[]) {
    super(({ name, args }) => calls.push([name, ...args]))
  }

  override lifetimes(): Lifetimes {
    return { idleTimeoutMs: 1, maxLifetimeMs: 1 }
  }
}

const argumentsFor = (name: CallName): unknown[] => CALLS[name].parameters.map((parameter) => ARGUMENTS[parameter])

describe('the table of session calls', () => {
  it.each(CALL_NAMES)('a Call object invokes the session method of the same name with its arguments: %s', (name) => {
    const calls: unknown[] = []
    const args = [...argumentsFor(name), OPTIONS[name]]
    new Call(name, args).on(new Recorder(calls))
    expect(calls).toEqual([[name, ...args]])
  })

  it.each(CALL_NAMES.filter((name) => CALLS[name].returns !== 'list'))(
    'a call keeps all its arguments and options when it is converted to a request and back: %s',
    (name) => {
      const options = OPTIONS[name]
      const request = requestFor(name, argumentsFor(name), options)
      expect(callOf(request).name).toBe(name)
      expect(callFromRequest(request, undefined).args).toEqual([...argumentsFor(name), ...(options ? [options] : [])])
    },
  )

  it('a call without options arrives at the server with empty options', () => {
    const request = requestOf(CALLS.rotate, ['an-id'])
    expect(request).toEqual({ type: 'rotate', number: 0, id: 'an-id', options: {} })
    expect(callFromRequest(request, undefined).args).toEqual(['an-id', {}])
  })
})
