/**
 * Two to four requests run random handlers on one session, and read and save in a random order. The oracle runs the
 * same handlers one after the other, in every order of every subset, on a plain object.
 */
import { type AnyData, isSojournError, type SessionApi } from '@sojourn/core'
import { type MiddlewareCarrier, SessionMiddleware } from '@sojourn/middleware'
import * as fc from 'fast-check'
import { afterEach, expect, it } from 'vitest'
import { closeOpened, open } from '#support/regions/replica.js'
import { runs } from '#support/runs.js'
import { openRegions } from '#support/simulation/virtual-regions.js'

afterEach(closeOpened)

const FIELDS = ['a', 'b', 'c', 'd', 'e']
const DECLARED = { counters: ['/views'], merge: ['/tags'] }

const numberIn = (value: AnyData): number => (typeof value === 'object' ? value.n : (value ?? 0))

interface Step {
  readonly kind: keyof typeof STEPS
  readonly from: string
  readonly to: string
  readonly constant: number
}

const STEPS = {
  assign: (data: AnyData, { to, constant }: Omit<Step, 'kind'>) => Object.assign(data, { [to]: constant }),
  derive: (data: AnyData, { from, to, constant }: Omit<Step, 'kind'>) =>
    Object.assign(data, { [to]: { n: numberIn(data[from]) * 3 + constant + 1 } }),
  'assign if missing': (data: AnyData, { from, to, constant }: Omit<Step, 'kind'>) =>
    data[from] === undefined && Object.assign(data, { [to]: constant + 5 }),
  edit: (data: AnyData, { from, to, constant }: Omit<Step, 'kind'>) =>
    typeof data[to] === 'object' && Object.assign(data[to], { [constant ? 'n' : from]: numberIn(data[from]) + 2 }),
  delete: (data: AnyData, { to, constant }: Omit<Step, 'kind'>) => data[to] === constant && delete data[to],
  clear: (data: AnyData, { to }: Omit<Step, 'kind'>) => delete data[to],
  'assign unless there': (data: AnyData, { from, to, constant }: Omit<Step, 'kind'>) =>
    [() => from in data, () => Object.hasOwn(data, from), () => ({ ...data })[to]][constant]!() ||
    Object.assign(data, { [to]: 8 }),
  serialize: (data: AnyData) => JSON.stringify(data),
}

const field = fc.constantFrom(...FIELDS)
const kind = fc.constantFrom(...(Object.keys(STEPS) as Step['kind'][]))
const handler = fc.record({
  steps: fc.array(fc.record({ kind, from: field, to: field, constant: fc.nat(2) }), { minLength: 1, maxLength: 3 }),
  editsDeclared: fc.boolean(),
  method: fc.constantFrom('GET', 'POST'),
  /** The request reads at the earlier of these moments, and saves at the later one. */
  moments: fc.tuple(fc.nat(3), fc.nat(9)),
})
type Handler = typeof handler extends fc.Arbitrary<infer Value> ? Value : never

const handlers = fc.array(handler, { minLength: 2, maxLength: 4 })
const start = fc
  .tuple(...FIELDS.map(() => fc.constantFrom<AnyData>(0, 1, { n: 1 }, undefined)))
  .map((values) =>
    Object.fromEntries(FIELDS.flatMap((key, at) => (values[at] === undefined ? [] : [[key, values[at]]]))),
  )

const run = ({ steps, editsDeclared }: Handler, name: number, data: AnyData): AnyData => {
  for (const step of steps) STEPS[step.kind](data, step)
  if (!editsDeclared) return data
  data.views++
  data.tags.push(name)
  return data
}

/** A copy in which no two fields share an object. */
const firstData = (fields: object): AnyData => JSON.parse(JSON.stringify({ ...fields, views: 0, tags: [] }))

const textOf = (value: AnyData): string => JSON.stringify(value ?? null, ['n', ...FIELDS])

const ordersOf = <T>(items: readonly T[]): T[][] => [
  [],
  ...items.flatMap((first, at) => ordersOf(items.toSpliced(at, 1)).map((rest) => [first, ...rest])),
]

const requestAt = async (sessions: SessionApi, id: string, { method }: Handler): Promise<MiddlewareCarrier> =>
  new SessionMiddleware({ sessions, ...DECLARED }).open({ method, headers: { cookie: `__Host-sid=${id}` } })

/** Runs a request's handler, and saves. Returns false if the save is refused. */
const finish = async (request: MiddlewareCarrier, given: Handler, name: number): Promise<boolean> => {
  try {
    await request.close(run(given, name, request.session))
    return true
  } catch (error) {
    if (!isSojournError(error, 'SESSION_CONFLICT')) throw error
    return false
  }
}

const expectDeclaredEdits = (data: AnyData, given: readonly Handler[], refused: readonly number[]): void => {
  const names = given.flatMap(({ editsDeclared }, name) => (editsDeclared && !refused.includes(name) ? [name] : []))
  expect([data.views, data.tags.toSorted()]).toEqual([names.length, names])
}

it('[ORDER-1] [ORDER-2] [ORDER-4] overlapping requests end as some order of them would, and a refused one leaves nothing', async () => {
  const sessions = await open()
  const counts = { all: 0, complete: 0, refused: 0 }
  const property = fc.property(start, handlers, async (fields, given) => {
    const { id } = await sessions.create(firstData(fields))
    const events = given
      .flatMap(({ moments }, name) => moments.map((moment) => ({ moment, name })))
      .sort((a, b) => a.moment - b.moment)
    const requests = new Map<number, MiddlewareCarrier>()
    const refused: number[] = []
    for (const { name } of events) {
      const request = requests.get(name)
      const before = (await sessions.get(id))!.data
      if (request === undefined) requests.set(name, await requestAt(sessions, id, given[name]!))
      else if (!(await finish(request, given[name]!, name))) {
        refused.push(name)
        expect((await sessions.get(id))!.data).toEqual(before)
      }
    }
    const { data } = (await sessions.get(id))!
    const isMatch = (order: Handler[]) =>
      textOf(order.reduce((state, each) => run(each, 0, state), firstData(fields))) === textOf(data)
    const matches = ordersOf(given.filter((_, name) => !refused.includes(name))).filter(isMatch)
    expect(matches, `no order gives ${textOf(data)}`).not.toEqual([])
    expectDeclaredEdits(data, given, refused)
    counts.all++
    counts.refused += refused.length
    if (matches.some(({ length }) => length === given.length)) counts.complete++
  })
  await fc.assert(property, { numRuns: Math.max(400, runs(3_000)), plugins: [fc.unbiased()] })
  // Whole sessions would also pass the checks above.
  expect(counts.complete / counts.all).toBeGreaterThan(0.75)
  expect(counts.refused).toBeGreaterThan(0)
})

it("[ORDER-3] in regions that have not heard of each other, an undeclared field ends as one request's value", async () => {
  await using regions = await openRegions(['eu', 'us'])
  const property = fc.property(start, handlers, async (fields, given) => {
    const { id } = await regions.eu.create(firstData(fields), { write: 'all' })
    await regions.cut('eu', 'us')
    const requests = await Promise.all(given.map((each, name) => requestAt(regions.all[name % 2]!, id, each)))
    const refused: number[] = []
    for (const [name, request] of requests.entries())
      if (!(await finish(request, given[name]!, name))) refused.push(name)
    await regions.heal('eu', 'us')
    await regions.settled()
    const { data } = (await regions.eu.get(id))!
    const own = given.map((each) => run(each, 0, firstData(fields)))
    for (const key of FIELDS) expect([fields, ...own].map((state) => textOf(state[key]))).toContain(textOf(data[key]))
    expectDeclaredEdits(data, given, refused)
    expect((await regions.us.get(id))?.data).toEqual(data)
  })
  await fc.assert(property, { numRuns: runs(200), plugins: [fc.unbiased()] })
})
