/** Property test: if only one region writes, the write level changes no result. */
import { isSojournError, sleep, type UpdateOptions } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import * as fc from 'fast-check'
import { expect, it, vi } from 'vitest'
import { runs } from '#support/runs.js'
import { withRegions } from '#support/simulation/virtual-regions.js'

class Price {
  readonly cents = 1
}

const fieldsOf = (value: fc.Arbitrary<unknown>) =>
  fc.dictionary(fc.constantFrom<string>('a', 'b'), value, { maxKeys: 2, noNullPrototype: true })
const usual = fc.constantFrom(null, 0, 1)
const rare = fc.constantFrom<unknown>(
  undefined,
  [],
  [0],
  [{ a: 0 }],
  new Date(0),
  Buffer.of(1),
  Number.NaN,
  new Price(),
)
const leaf = fc.oneof(usual, usual, rare)
const data = fieldsOf(fc.oneof(leaf, fieldsOf(leaf)))

type Call = (
  eu: Replica,
  id: string,
  fields: Record<string, unknown>,
  options: UpdateOptions,
) => Promise<{ data: object } | undefined>

const CALLS = {
  patch: (eu, id, fields, options) => eu.update(id, fields, options),
  draft: (eu, id, fields, options) => eu.update(id, (draft) => void Object.assign(draft, fields), options),
  replace: (eu, id, fields, options) => eu.replace(id, fields, options),
  add: (eu, id, fields, options) => eu.replace(id, fields, { ...options, base: {}, counters: ['/b', '/a/b'] }),
  remove: (eu, id, _, options) => eu.replace(id, {}, { ...options, base: { a: 0 } }),
  increment: (eu, id, fields, { write }) => eu.increment(id, 'a' in fields ? '/a/b' : '/b', 1, { write }),
  rotate: (eu, id, fields, { write }) => eu.rotate(id, { write, grace: 'a' in fields ? '1m' : 0 }),
  end: (eu, id, _, { write }) => eu.end(id, { write }).then(() => undefined),
} satisfies Record<string, Call>

const step = fc.record({
  call: fc.oneof(fc.constant('patch' as const), fc.constantFrom(...(Object.keys(CALLS) as (keyof typeof CALLS)[]))),
  fields: data,
  declared: fc.constantFrom<UpdateOptions>({}, {}, { atomic: ['/a'] }, { atomic: [''] }, { merge: ['/a'] }),
  isLocal: fc.boolean(),
})
const history = fc.record({
  initial: data,
  steps: fc.array(step, { minLength: 2, maxLength: 6 }),
  isCold: fc.boolean(),
})
type History = typeof history extends fc.Arbitrary<infer T> ? T : never

const codeOf = (error: unknown) => (isSojournError(error) ? error.code : Promise.reject(error))

const outcomeOf = async (eu: Replica, { initial, steps, isCold }: History, write: 'local' | 'majority') => {
  const { store, clock } = eu.runtime
  const { id } = await eu.create(initial).catch(() => eu.create({}))
  await sleep(clock, 1)
  const events: string[] = []
  const listeners = (['updated', 'ended', 'conflict', 'reused'] as const).map((name) => ({
    name,
    listener: () => events.push(name),
  }))
  for (const { name, listener } of listeners) eu.on(name, listener)
  // A database engine commits only after it has loaded the record.
  const transact = vi.spyOn(store, 'transact')
  if (isCold) transact.mockImplementationOnce((...call) => sleep(clock, 1).then(() => store.transact(...call)))
  const answers = await Promise.all(
    steps.map(({ call, fields, declared, isLocal }) =>
      CALLS[call](eu, id, fields, { ...declared, write: isLocal ? 'local' : write }).then((made) => made?.data, codeOf),
    ),
  )
  transact.mockRestore()
  await sleep(clock, 1)
  for (const { name, listener } of listeners) eu.off(name, listener)
  return { answers, events, data: (await eu.get(id))?.data }
}

const QUORUM_PATCH = { call: 'patch', fields: { a: { b: null } }, declared: {}, isLocal: false } as const
const examples: [History][] = [
  [
    {
      initial: {},
      steps: [QUORUM_PATCH, { ...QUORUM_PATCH, call: 'add', fields: { b: 1 }, declared: { atomic: [''] } }],
      isCold: false,
    },
  ],
  [{ initial: {}, steps: [QUORUM_PATCH, { ...QUORUM_PATCH, call: 'add', fields: { a: 1 } }], isCold: false }],
  [{ initial: {}, steps: [QUORUM_PATCH, { ...QUORUM_PATCH, fields: { a: { b: 1 } } }], isCold: true }],
]

it('overlapping calls of one region give the same data and events at `majority` as at `local`', () =>
  withRegions(['eu', 'us', 'ap'], { seed: 1 }, ({ eu }) =>
    fc.assert(
      fc.property(history, async (calls) => {
        expect(await outcomeOf(eu, calls, 'majority')).toStrictEqual(await outcomeOf(eu, calls, 'local'))
      }),
      { numRuns: runs(200), examples },
    ),
  ))
