/** Property test: calls made without awaiting each other give the same results as awaited calls. */
import { sessionKey } from '@sojourn/core'
import { isSojournError, newSessionId, type SessionApi, systemRandom } from '@sojourn/core/internal'
import { openReplica } from '@sojourn/replica'
import * as fc from 'fast-check'
import { afterAll, describe, expect, it } from 'vitest'
import { Opened } from '#support/regions/serve.js'
import { HAS_USUAL_RUNS, runs } from '#support/runs.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterAll(() => opened.close())

/** The login at an identity provider that one of Ada's three sessions has. */
const auth = { sid: 'at the provider' }
/** Elevating this session to Ada changes its handle. */
const BOB = { subject: 'bob' }
const SESSIONS = [{ subject: 'ada' }, { subject: 'ada' }, { subject: 'ada', auth }, BOB, {}]
const [ada, bob] = ['ada', 'bob']

const CALLS = {
  get: (api, id) => api.get(id).then((session) => session?.data),
  patch: (api, id, n) => api.update(id, { patched: n }).then(({ data }) => data),
  draft: (api, id, n) =>
    api
      .update<{ drafts?: number[] }>(id, (data) => {
        data.drafts = [...(data.drafts ?? []), n]
      })
      .then(({ data }) => data),
  replace: (api, id, n) => api.replace(id, { replaced: n }).then(({ data }) => data),
  increment: (api, id) => api.increment(id, '/count').then(({ data }) => data),
  touch: (api, id) => api.touch(id).then((session) => session?.data),
  isLive: (api, id) => api.isLive(sessionKey(id)),
  end: (api, id) => api.end(id),
  endHandle: (api, id) => api.endHandle(sessionKey(id)).then(({ ended }) => ended),
  endOthers: (api, id) => api.endOthers(id).then(({ ended }) => ended),
  endSubject: (api, _id, n) => api.endSubject(n % 2 === 0 ? ada! : bob!).then(({ ended }) => ended),
  endSid: (api) => api.endSubject(undefined, auth).then(({ ended }) => ended),
  login: (api) => api.create({}, { subject: 'ada', auth }).then(({ data }) => data),
  endAll: (api) => api.endAll(),
  rotate: (api, id) => api.rotate(id).then(({ data }) => data),
  elevate: (api, id) => api.elevate(id, { subject: 'ada' }).then(({ data }) => data),
} satisfies { readonly [name: string]: (api: SessionApi, id: string, n: number) => Promise<unknown> }

type Call = keyof typeof CALLS

interface Step {
  readonly call: Call
  /** The index in {@link SESSIONS}. */
  readonly session: number
  /** True if the caller waits for the answer before the next step. */
  readonly waits: boolean
}

/**
 * Makes the calls of a script and returns their results.
 * @param isAwaited true to wait for each result before the next call
 * @param begin runs right before the first call
 */
const runCalls = async (api: SessionApi, script: readonly Step[], isAwaited: boolean, begin = async () => {}) => {
  const ids: string[] = []
  for (const options of SESSIONS) {
    const id = newSessionId(systemRandom)
    await api.create({}, { id, ...options })
    ids.push(id)
  }
  await begin()
  const answers: Promise<unknown>[] = []
  for (const [n, { call, session, waits }] of script.entries()) {
    const answer = CALLS[call](api, ids[session]!, n).catch((error: unknown) => {
      if (isSojournError(error)) return error.code
      throw error
    })
    answers.push(answer)
    // Either of two ends may count a session that did not exist when they were called.
    if (isAwaited || waits || call === 'login' || (call === 'elevate' && SESSIONS[session] === BOB)) await answer
  }
  const all = await Promise.all(answers)
  for (const id of ids) await api.end(id)
  for (const subject of ['ada', 'bob']) await api.endSubject(subject)
  return all
}

const step = fc.record({
  call: fc.constantFrom(...(Object.keys(CALLS) as Call[])),
  session: fc.nat(SESSIONS.length - 1),
  waits: fc.boolean(),
})

/** Calls on two sessions that are never awaited. Many are drafts, which read first and then write. */
const concurrentStep = fc.record({
  call: fc.oneof(
    fc.constant<Call>('draft'),
    fc.constantFrom<Call>('get', 'patch', 'increment'),
    step.map(({ call }) => call),
  ),
  session: fc.nat(1),
  waits: fc.constant(false),
})

const expectOrder = async (
  open: () => Promise<SessionApi>,
  count: number,
  steps: fc.Arbitrary<Step> = step,
  begin?: () => Promise<void>,
) => {
  const [api, awaited] = [
    await open(),
    opened.add(await openReplica({ region: 'us', location: ':memory:', subjectKey: KEY })),
  ]
  await fc.assert(
    fc.property(fc.array(steps, { minLength: 2, maxLength: 12 }), async (script) => {
      expect(await runCalls(api, script, false, begin)).toEqual(await runCalls(awaited, script, true))
    }),
    { numRuns: runs(count) },
  )
}

const KEY = 'a key for the subjects of these tests'

describe('[NET-16] the order of calls', () => {
  it('calls on an embedded replica take effect in call order, whether or not they are awaited', () =>
    expectOrder(async () => opened.add(await openReplica({ region: 'eu', location: ':memory:', subjectKey: KEY })), 40))

  it.each([false, true])(
    'calls through a client take effect in call order, whether or not they are awaited (near cache: %s)',
    (nearCache) =>
      expectOrder(async () => {
        const { url } = await opened.serve({ region: { subjectKey: KEY } })
        return opened.connect({ url, nearCache })
      }, 40),
  )

  it('calls take effect in call order even if the client is disconnected when they are made', async () => {
    const { url, proxy } = await opened.serve({ region: { subjectKey: KEY } })
    const client = await opened.connect({ url, whenUnavailable: 'wait', nearCache: true, timeout: '60s' })
    const disconnect = async () => {
      proxy.cut()
      await until(() => client.status().url === undefined, 'the client to notice')
      proxy.heal()
    }
    await expectOrder(async () => client, 15, concurrentStep, disconnect)
  })

  it('calls through a client take effect in call order while the sessions move between two servers', async () => {
    const first = await opened.serve({ region: { subjectKey: KEY } })
    const second = await opened.serve({ on: first.replica })
    const client = await opened.connect({ url: first.url, nearCache: true })
    let owner = 0
    const moving = setInterval(() => {
      if (owner === 1 && !client.status().direct[0]?.isOpen) return
      owner = 1 - owner
      first.listener.showOwners({ urls: [second.url], owners: [owner] })
    }, 2)
    await expectOrder(async () => client, 40).finally(() => clearInterval(moving))
    if (HAS_USUAL_RUNS) expect(second.listener.status().totals.requests).toBeGreaterThan(10)
  })
})
