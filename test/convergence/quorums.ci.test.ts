/** Compares a cluster whose read and write quorums overlap with a plain model of one store. */
import type { AnyData, Session, SessionApi } from '@sojourn/core'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { runs } from '#support/runs.js'
import { type ClusterPlan, openSlowCluster, WAYS } from '#support/simulation/slow-cluster.js'

interface ModelSession {
  id: string
  handle: string
  subject: string | undefined
  data: AnyData
  isLive: boolean
}

/** The sessions of one store, and every id that it has issued. */
class Model {
  readonly sessions: ModelSession[] = []
  readonly issued: Pick<Session, 'id' | 'handle'>[] = []

  get live(): ModelSession[] {
    return this.sessions.filter(({ isLive }) => isLive)
  }

  /** Ends the matching sessions, and returns how many were live. */
  end(matches: (session: ModelSession) => boolean): number {
    const ended = this.live.filter(matches)
    for (const session of ended) session.isLive = false
    return ended.length
  }
}

/** The arguments of a call. There are few values, so a write often has the one that a stale region still shows. */
interface Args extends Pick<Session, 'id' | 'handle'> {
  readonly value: number
  readonly subject: string
}

interface ModelledCall {
  readonly real: (sessions: SessionApi, args: Args) => Promise<unknown>
  /** Returns the expected result, or the code of the error. @param opened the session that the id opens, if any */
  readonly model: (opened: ModelSession | undefined, args: Args, model: Model) => unknown
}

const change =
  (apply: (session: ModelSession, args: Args) => unknown): ModelledCall['model'] =>
  (opened, args) => {
    if (opened === undefined) return 'SESSION_NOT_FOUND'
    apply(opened, args)
    return opened
  }

const dataWith = (credit: number) => ({ credit, cart: { items: [] } })

const create = (model: Model, value: number, subject?: string): ModelSession => {
  model.sessions.push({ id: '', handle: '', subject, data: dataWith(value), isLive: true })
  return model.sessions.at(-1)!
}

const buy = (data: AnyData): void => {
  if (data.credit === 0) throw new Error('no credit')
  data.cart.items.push(data.credit--)
}

const CALLS: Record<string, ModelledCall> = {
  create: {
    real: (sessions, { value, subject }) => sessions.create(dataWith(value), { subject }),
    model: (_, { value, subject }, model) => create(model, value, subject),
  },
  'create with an id': {
    real: (sessions, { value }) => sessions.create(dataWith(value), { id: 'chosen' }),
    model: (_, { value }, model) =>
      model.issued.some(({ id }) => id === 'chosen') ? 'SESSION_EXISTS' : create(model, value),
  },
  get: { real: (sessions, { id }) => sessions.get(id), model: (opened) => opened },
  touch: { real: (sessions, { id }) => sessions.touch(id), model: (opened) => opened },
  'set a field': {
    real: (sessions, { id, value }) => sessions.update(id, { credit: value }),
    model: change(({ data }, { value }) => Object.assign(data, { credit: value })),
  },
  'add or delete a field': {
    real: (sessions, { id, value }) => sessions.update(id, { coupon: value || null }),
    model: change(({ data }, { value }) => (value ? Object.assign(data, { coupon: value }) : delete data.coupon)),
  },
  'update with a function': {
    real: (sessions, { id }) => sessions.update(id, buy),
    model: change(({ data }) => buy(data)),
  },
  replace: {
    real: (sessions, { id, value }) => sessions.replace(id, dataWith(value)),
    model: change((session, { value }) => Object.assign(session, { data: dataWith(value) })),
  },
  increment: {
    real: (sessions, { id }) => sessions.increment(id, '/credit'),
    model: change(({ data }) => data.credit++),
  },
  rotate: { real: (sessions, { id }) => sessions.rotate(id), model: change(() => {}) },
  elevate: {
    real: (sessions, { id, subject }) => sessions.elevate(id, { subject }),
    model: change((session, { subject }) => Object.assign(session, { subject })),
  },
  end: {
    real: (sessions, { id }) => sessions.end(id),
    model: (opened, _, model) => model.end((session) => session === opened) > 0,
  },
  endHandle: {
    real: async (sessions, { handle }) => (await sessions.endHandle(handle)).ended,
    model: (_, { handle }, model) => model.end((session) => session.handle === handle),
  },
  // The receipts of these two count only the sessions that their region has, so later calls check their effect.
  endOthers: {
    real: async (sessions, { id }) => void (await sessions.endOthers(id)),
    model(opened, _, model) {
      if (opened?.subject === undefined) return opened ? 'INVALID_OPTION' : 'SESSION_NOT_FOUND'
      return void model.end((session) => session !== opened && session.subject === opened.subject)
    },
  },
  endSubject: {
    real: async (sessions, { subject }) => void (await sessions.endSubject(subject)),
    model: (_, { subject }, model) => void model.end((session) => session.subject === subject),
  },
}

const outcomeOf = async (call: () => unknown): Promise<unknown> => {
  try {
    return await call()
  } catch (error) {
    return (error as { code?: string }).code ?? (error as Error).message
  }
}

const isSession = (outcome: unknown): outcome is ModelSession => typeof outcome === 'object'
const shown = (outcome: unknown) => (isSession(outcome) ? { data: outcome.data, subject: outcome.subject } : outcome)

const FREQUENT_CALLS = ['create', 'set a field', 'increment', 'update with a function']

const steps = fc.record({
  call: fc.oneof(fc.constantFrom(...FREQUENT_CALLS), fc.constantFrom(...Object.keys(CALLS))),
  region: fc.nat(59),
  /** 0 is the latest id. An earlier one may have been replaced. */
  idAge: fc.constantFrom(0, 0, 0, 0, 1, 2),
  value: fc.nat(1),
  subject: fc.constantFrom('ada', 'bob'),
  /** If not 0, other requests use the session in every region, and begin this long before the call. */
  busyMs: fc.constantFrom(0, 0, 12, 20),
})
type Step = typeof steps extends fc.Arbitrary<infer Value> ? Value : never

/** Clusters with the smallest quorums that overlap. A write in a near region leaves the far ones behind. */
const LAGGING_CLUSTERS = [
  { distancesMs: [0.5, 8, 0.5], write: 2, read: 2 },
  { distancesMs: [0.5, 8, 0.5, 6], write: 2, read: 3 },
  { distancesMs: [0.5, 8, 0.5, 6, 0.5], write: 3, read: 3 },
]
const ALL_CLUSTERS = [
  ...LAGGING_CLUSTERS,
  { distancesMs: [0.5, 8, 0.5, 0.5], write: 3, read: 2 },
  { distancesMs: [0.5, 4], write: 2, read: 1 },
]

/** Three parts, so that a history is rarely short, and can still shrink to a few calls. */
const histories = fc
  .array(fc.array(steps, { maxLength: 30, size: 'max' }), { minLength: 3, maxLength: 3 })
  .map((parts) => parts.flat())

/** Random histories rarely have this: a near region writes while the far one is reading, and the far one writes next. */
const BUSY_HISTORY = ['set a field', 'increment', 'update with a function'].flatMap((call): Step[] => [
  { call: 'increment', region: 0, idAge: 0, value: 0, subject: 'ada', busyMs: 20 },
  { call, region: 1, idAge: 0, value: 1, subject: 'ada', busyMs: 0 },
])

/** Counts, lists, `isLive` and `endAll` see only their own region, so they are compared once all regions are in sync. */
const expectSameSessions = async (sessions: SessionApi, { live, issued }: Model) => {
  expect(await sessions.count()).toBe(live.length)
  for (const session of live) expect(shown(await sessions.get(session.id, { read: 'local' }))).toEqual(shown(session))
  const { handle } = issued.at(-1)!
  expect(await sessions.isLive(handle)).toBe(live.some((session) => session.handle === handle))
  const handles = new Set<string>()
  for await (const session of sessions.sessionsOf('ada')) handles.add(session.handle)
  expect(handles).toEqual(new Set(live.filter(({ subject }) => subject === 'ada').map((session) => session.handle)))
  expect(await sessions.endAll()).toBe(live.length)
}

/** Makes prior reads, and makes a client hold back its later calls. A logout or a new id may fail these calls. */
const useWithoutChange = (sessions: SessionApi, id: string): Promise<unknown> =>
  Promise.allSettled([sessions.touch(id), sessions.get(id, { read: 'local' }), sessions.update(id, () => {})])

const check = async (plan: ClusterPlan, history: readonly Step[]) => {
  await using cluster = await openSlowCluster(plan)
  const model = new Model()
  const first: Step = { call: 'create', region: 0, idAge: 0, value: 1, subject: 'ada', busyMs: 0 }
  const traffic: Promise<unknown>[] = []
  for (const [index, { call, region, idAge, busyMs, ...values }] of [first, ...history].entries()) {
    const args = { ...(model.issued.at(-1 - idAge) ?? model.issued[0]!), ...values }
    const opened = model.live.find(({ id }) => id === args.id)
    if (busyMs > 0 && opened) {
      traffic.push(...cluster.apps.map((sessions) => useWithoutChange(sessions, opened.id)))
      await cluster.sleep(busyMs)
    }
    const expected = await outcomeOf(() => CALLS[call]!.model(opened, args, model))
    const actual = await outcomeOf(() => CALLS[call]!.real(cluster.apps[region % cluster.apps.length]!, args))
    expect(shown(actual), `call ${index}: ${call}`).toEqual(shown(expected))
    // Ids are random, so the model takes a new one from the result.
    if (isSession(expected) && isSession(actual) && actual.id !== expected.id) {
      model.issued.push({ id: actual.id, handle: actual.handle })
      Object.assign(expected, model.issued.at(-1))
    }
  }
  await Promise.all(traffic)
  await cluster.settled()
  await expectSameSessions(cluster.apps[1]!, model)
}

const WAY_NAMES = {
  embedded: 'in embedded regions',
  socket: 'through socket clients',
  fetch: 'through fetch clients',
  balancer: 'through one address for all regions',
}

for (const way of WAYS)
  test(
    `[QUO-10] with overlapping quorums, calls in a row have the results of one store, also in a busy session, ${WAY_NAMES[way]}`,
    () =>
      fc.assert(
        fc.property(
          fc.noBias(fc.constantFrom(...(way === 'embedded' ? ALL_CLUSTERS : LAGGING_CLUSTERS))),
          fc.noBias(histories),
          (cluster, history) => check({ ...cluster, way }, history),
        ),
        {
          numRuns: 1 + Math.max(2, runs(way === 'embedded' ? 10 : 4)),
          examples: [[LAGGING_CLUSTERS[0]!, BUSY_HISTORY]],
        },
      ),
    runs(10) * 120_000,
  )

/** A value of a patch. `null` deletes, and undefined leaves the field out. */
const values = fc.constantFrom(undefined, undefined, null, 0, 1)
const quorums = fc.constantFrom<('majority' | 'all')[]>('majority', 'majority', 'majority', 'all')
const callsWithLevels = fc.record({
  kind: fc.constantFrom('patch', 'patch', 'patch', 'patch with read', 'function', 'get'),
  region: fc.nat(59),
  read: quorums,
  write: quorums,
  top: values,
  nested: values,
  tags: fc.constantFrom<(string[] | undefined)[]>(undefined, undefined, undefined, [], ['a'], ['a', 'b'], ['a', 'c']),
})

const patchField = (patch: AnyData, model: AnyData, name: string, value: unknown) => {
  if (value === undefined) return
  patch[name] = value
  if (value === null) delete model[name]
  else model[name] = value
}

for (const way of WAYS)
  test(
    `with quorums in single calls, the later write holds, and reads see it, ${WAY_NAMES[way]}`,
    () =>
      fc.assert(
        fc.property(
          fc.noBias(fc.constantFrom(...LAGGING_CLUSTERS)),
          fc.noBias(fc.array(callsWithLevels, { minLength: 20, maxLength: 60, size: 'max' })),
          async ({ distancesMs }, calls) => {
            await using cluster = await openSlowCluster({ distancesMs, read: 'local', write: 'local', way })
            const model: AnyData = { count: 0, user: { roles: { guest: 1 } } }
            const { id } = await cluster.apps[0]!.create(model, { write: 'all' })
            const count = (data: AnyData) => {
              data.count += 1 + (data.top ?? 0)
            }
            for (const { kind, region, read, write, top, nested, tags } of calls) {
              const sessions = cluster.apps[region % cluster.apps.length]!
              if (kind === 'get') expect((await sessions.get(id, { read }))?.data).toEqual(model)
              else if (kind === 'function') {
                count(model)
                expect((await sessions.update(id, count, { read, write })).data).toEqual(model)
              } else {
                const patch: AnyData = nested === undefined ? {} : { user: { roles: {} } }
                patchField(patch, model, 'top', top)
                patchField(patch, model, 'tags', tags)
                patchField(patch.user?.roles, model.user.roles, 'admin', nested)
                await sessions.update(id, patch, kind === 'patch' ? { write } : { read, write })
              }
            }
            expect((await cluster.apps[0]!.get(id, { read: 'all' }))?.data).toEqual(model)
          },
        ),
        { numRuns: Math.max(2, runs(way === 'embedded' ? 10 : 3)) },
      ),
    runs(10) * 120_000,
  )
