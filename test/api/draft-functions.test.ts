/** The results of the functions that `update` runs. */
import type { AnyData } from '@sojourn/core'
import { afterEach, expect, it } from 'vitest'
import { closeOpened, open } from '#support/regions/replica.js'

afterEach(closeOpened)

const DATA = { user: 'ada', cart: [{ item: 'tea' }], prefs: { theme: 'light' }, saved: { theme: 'light' } }

/** Runs a function on a new session. It is given as text, because the linter refuses these assignments. */
const updatedBy = async (body: string): Promise<object> => {
  const eu = await open()
  const { id } = await eu.create(DATA)
  await eu.update(id, new Function(`return (draft) => (${body})`)() as AnyData)
  return (await eu.get(id))!.data
}

it.each([
  ["draft.prefs = { theme: 'dark' }", { prefs: { theme: 'dark' } }],
  ["draft.prefs = { theme: 'light' }", {}],
  ['draft.prefs = draft.saved', {}],
  ['draft.prefs.font = { size: 2 }', { prefs: { theme: 'light', font: { size: 2 } } }],
  ["Object.assign(draft.prefs, { theme: 'dark' })", { prefs: { theme: 'dark' } }],
  ['draft.cart.pop()', { cart: [] }],
  ['draft.cart = []', { cart: [] }],
  ['draft.cart ??= []', {}],
  ['draft.seen = new Date(5)', { seen: new Date(5) }],
])('[DOC-2] the short arrow `%s` keeps the other fields', async (body, changed) => {
  expect(await updatedBy(body)).toEqual({ ...DATA, ...changed })
})

it.each([
  ['{ user: draft.user }', { user: 'ada' }],
  ['{ ...draft.saved }', DATA.saved],
  ['draft.cart.pop(), { cart: draft.cart }', { cart: [] }],
  ['draft.self = draft, {}', {}],
])('[DOC-2] the new data `%s` replaces the session', async (body, data) => {
  expect(await updatedBy(body)).toEqual(data)
})

it.each([
  'draft.saved',
  'draft.cart.find(Boolean)',
  '(draft.saved ??= {})',
  'draft.saved ?? (draft.saved = {})',
  'Object.assign(draft.saved, {})',
])('[DOC-2] `%s`, a part of an unchanged draft, never replaces the session', async (body) => {
  expect(await updatedBy(body)).toEqual(DATA)
})

it('[DOC-2] a function that returns a number is told to use braces', () =>
  expect(updatedBy('(draft.n = 1)')).rejects.toThrow('put braces around'))
