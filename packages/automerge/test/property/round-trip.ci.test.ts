/**
 * Devices edit exports with the real library, sync with each other, and merge, while two regions write the session.
 * The oracle is Automerge's own merge of all the documents that were handed in, together with the regions' writes.
 */
import * as A from '@automerge/automerge'
import { exportDocument, mergeDocument } from '@sojourn/automerge'
import type { AnyData } from '@sojourn/core'
import type { Replica } from '@sojourn/replica'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { runs } from '#support/runs.js'
import { openRegions } from '#support/simulation/virtual-regions.js'

const only = ['/tags', '/cart', '/views', '/notes']
const counters = ['/views', '/cart/*/quantity']
const DEVICES = 3

const INITIAL = {
  role: 'guest',
  views: 5,
  tags: ['a', 'b'],
  notes: { first: 1 },
  cart: [
    { name: 'tea', quantity: 1 },
    { name: 'jam', quantity: 2 },
  ],
}

const EDITS = ['tag', 'untag', 'add line', 'remove line', 'add one', 'view', 'note', 'remove note'] as const

const edit = fc.record({ kind: fc.constantFrom(...EDITS), pick: fc.nat(20) })
type Edit = { readonly kind: (typeof EDITS)[number]; readonly pick: number }

const device = fc.nat(DEVICES - 1)
const region = fc.constantFrom('eu' as const, 'us' as const)
const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ do: fc.constant('edit' as const), device, edit, isReloaded: fc.boolean() }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('write' as const), region, edit }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('merge' as const), device, age: fc.nat(2) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('sync' as const), device, from: device }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('move' as const), region }) },
)

/** Edits a draft of Automerge or of Sojourn. `name` is unique, so that the oracle can tell all items apart. */
const applyEdit = (draft: AnyData, { kind, pick }: Edit, name: string, hasIds: boolean): void => {
  const isDocument = typeof draft.views === 'object'
  const addOne = (object: AnyData, key: string) => (isDocument ? object[key].increment(1) : object[key]++)
  const { tags, cart, notes } = draft
  const noteKeys = Object.keys(notes).sort()
  if (kind === 'tag') tags.splice(pick % (tags.length + 1), 0, name)
  else if (kind === 'untag' && tags.length > 0) tags.splice(pick % tags.length, 1)
  else if (kind === 'add line')
    cart.push({ ...(hasIds && { id: name }), name, quantity: isDocument ? new A.Counter(1) : 1 })
  else if (kind === 'remove line' && cart.length > 0) cart.splice(pick % cart.length, 1)
  else if (kind === 'add one' && cart.length > 0) addOne(cart[pick % cart.length], 'quantity')
  else if (kind === 'view') addOne(draft, 'views')
  else if (kind === 'note') notes[name] = pick
  else if (kind === 'remove note' && noteKeys.length > 0) delete notes[noteKeys[pick % noteKeys.length]!]
}

/** A state as a number for each thing in it. */
type Tally = Map<string, number>

const tallyOf = ({ views, tags, cart, notes }: AnyData): Tally =>
  new Map<string, number>([
    ['views', Number(views)],
    ...tags.map((tag: string) => [`tag ${tag}`, 1]),
    ...cart.map(({ name, quantity }: AnyData) => [`line ${name}`, Number(quantity)]),
    ...Object.entries<number>(notes).map(([key, value]) => [`note ${key}`, value]),
  ])

/** The effect of the regions' writes: a removal is final, and all else adds up. */
class Writes {
  readonly #removed = new Set<string>()
  readonly #added = new Set<string>()
  readonly #sums: Tally = new Map()

  record(before: Tally, after: Tally): void {
    for (const name of before.keys()) if (!after.has(name)) this.#removed.add(name)
    for (const [name, value] of after) {
      if (!before.has(name)) this.#added.add(name)
      this.#sums.set(name, (this.#sums.get(name) ?? 0) + value - (before.get(name) ?? 0))
    }
  }

  appliedTo(documents: Tally): Tally {
    const names = [...documents.keys(), ...this.#added].filter((name) => !this.#removed.has(name))
    return new Map(names.map((name) => [name, (documents.get(name) ?? 0) + (this.#sums.get(name) ?? 0)]))
  }
}

const write = async (
  sessions: Replica,
  id: string,
  edit: Edit,
  name: string,
  hasIds: boolean,
  writes: Writes,
): Promise<void> => {
  const { data } = (await sessions.get(id))!
  const next = structuredClone(data)
  applyEdit(next, edit, name, hasIds)
  writes.record(tallyOf(data), tallyOf(next))
  // Like a handler, this keeps the objects that it has not changed, and edits the others in place.
  if (edit.kind === 'view' || edit.kind === 'add one')
    await sessions.replace(id, next, { base: data, counters, merge: only })
  else await sessions.update(id, (draft) => applyEdit(draft, edit, name, hasIds), { merge: only })
}

/** True if a document has both edits that were handed in before, and new ones. */
const continuesAMerge = (document: A.Doc<AnyData>, handedIn: A.Doc<AnyData>): boolean => {
  const edits = A.getChangesMetaSince(A.clone(document), []).filter(({ deps }) => deps.length > 0)
  const known = edits.filter(({ hash }) => A.hasHeads(handedIn, [hash]))
  return known.length > 0 && known.length < edits.length
}

it('a session gets every edit of the merged documents once, and keeps its own writes', async () => {
  const history = fc.array(step, { minLength: 10, maxLength: 40 })
  const property = fc.property(history, fc.boolean(), async (steps, hasIds) => {
    await using regions = await openRegions(['eu', 'us'])
    const { id } = await regions.eu.create(INITIAL, { write: 'all' })
    const exportFrom = async (sessions: Replica): Promise<A.Doc<AnyData>> =>
      (await exportDocument(sessions, id, { only, counters }))!
    // The states of each device's document, the latest last.
    const devices = await Promise.all(
      [regions.eu, regions.us, regions.eu].map(async (from) => [await exportFrom(from)]),
    )
    let handedIn = await exportFrom(regions.eu)
    const writes = new Writes()
    let merging = regions.eu
    for (const [index, next] of steps.entries()) {
      const name = `item ${index}`
      if (next.do === 'write') await write(regions[next.region], id, next.edit, name, hasIds, writes)
      else if (next.do === 'move') {
        await regions.settled()
        merging = regions[next.region]
      } else {
        const states = devices[next.device]!
        const latest = states.at(-1)!
        if (next.do === 'sync') states.push(A.merge(A.clone(latest), A.clone(devices[next.from]!.at(-1)!)))
        else if (next.do === 'edit')
          states.push(
            A.change(next.isReloaded ? A.load<AnyData>(A.save(latest)) : latest, (draft) => {
              applyEdit(draft, next.edit, name, hasIds)
              draft.role = name
            }),
          )
        else {
          const document = states.at(-1 - next.age) ?? latest
          const refusal = await mergeDocument(merging, id, document, { only }).then(
            () => undefined,
            (error) => error,
          )
          expect(refusal?.code).toBe(continuesAMerge(document, handedIn) ? 'DOCUMENT_OUTDATED' : undefined)
          if (refusal === undefined) handedIn = A.merge(handedIn, A.clone(document))
        }
      }
    }
    await regions.settled()
    const expected = writes.appliedTo(tallyOf(handedIn))
    const { data } = (await regions.eu.get(id))!
    expect(tallyOf(data)).toEqual(expected)
    expect(1 + data.tags.length + data.cart.length + Object.keys(data.notes).length).toBe(expected.size)
    expect(data.role).toBe('guest')
    expect((await regions.us.get(id))?.data).toEqual(data)
  })
  await fc.assert(property, { numRuns: runs(80) })
})
