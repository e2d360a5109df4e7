/** Random request handlers, written as apps write them, and the results that they give without overlap. */
import { isDeepStrictEqual } from 'node:util'
import type { Seeded } from '../seeded.js'
import type { Change, Draft } from './list-world.js'

export interface Handler {
  readonly name: string
  readonly run: Change
  /** For a handler that only adds, removes or changes one item: its array and the item. */
  readonly item?: string
}

const NAMES = [...'abcdef']
const lineOf = (sku: string) => ({ sku, count: 1, notes: [] })

export const anySession = ({ below }: Seeded): Draft => {
  const some = () => NAMES.filter(() => below(2) === 0)
  return { cart: ['s', 't', ...some()].map(lineOf), roles: some(), user: { name: 'ada', theme: 'dark' }, at: 0 }
}

/** A handler for each way to touch one item. They look for it by its name, so a serial order has a meaning. */
const simpleEdits = (sku: string, count: number): Record<string, Change> => {
  const has = (line: Draft) => line.sku === sku
  const unlessThere = (add: Change) => (s: Draft) => s.cart.some(has) || add(s)
  const ifThere = (change: (s: Draft, at: number) => unknown) => (s: Draft) =>
    s.cart.some(has) && change(s, s.cart.findIndex(has))
  return {
    'cart push': unlessThere((s) => s.cart.push(lineOf(sku))),
    'cart unshift': unlessThere((s) => s.cart.unshift(lineOf(sku))),
    'cart spread': unlessThere((s) => Object.assign(s, { cart: [...s.cart, lineOf(sku)] })),
    'cart splice': ifThere((s, at) => s.cart.splice(at, 1)),
    'cart filter': (s) => Object.assign(s, { cart: s.cart.filter((line: Draft) => !has(line)) }),
    'cart count': ifThere((s, at) => Object.assign(s.cart[at], { count })),
    'cart note': ifThere((s, at) => s.cart[at].notes.push(count) && s.cart[at].count++),
    'cart assign': ifThere((s, at) => s.cart.splice(at, 1, { sku, count, notes: [], [`gift${count}`]: true })),
    'cart map': (s) => Object.assign(s, { cart: s.cart.map((line: Draft) => (has(line) ? { ...line, count } : line)) }),
    'roles grant': (s) => s.roles?.includes(sku) || Object.assign(s, { roles: s.roles ?? [] }).roles.push(sku),
    'roles revoke': (s) => s.roles?.includes(sku) && s.roles.splice(s.roles.indexOf(sku), 1),
  }
}

const otherEdits = (sku: string, count: number): Record<string, Change> => ({
  pay: (s) => Object.assign(s, { cart: [] }),
  reorder: (s) => Object.assign(s, { cart: [lineOf(sku)] }),
  reverse: (s) => s.cart.reverse(),
  double: (s) => s.cart.map((line: Draft) => Object.assign(line, { count: 2 * line.count })),
  rotate: (s) => s.cart.unshift(lineOf(`new ${sku}`)) && s.cart.pop(),
  insert: (s) => s.cart.splice(1, 0, lineOf(`new ${sku}`)),
  'remove two': (s) => Object.assign(s, { cart: s.cart.filter((line: Draft) => line.sku !== sku && line.sku !== 's') }),
  'filter roles': (s) => s.roles && Object.assign(s, { roles: s.roles.filter((role: string) => role !== sku) }),
  'delete roles': (s) => delete s.roles,
  'set theme': (s) => Object.assign(s.user, { theme: sku }),
  'delete theme': (s) => delete s.user.theme,
  'assign user': (s) => Object.assign(s, { user: { ...s.user, name: sku } }),
  'set time': (s) => Object.assign(s, { at: count }),
})

export const anyHandler = ({ below }: Seeded): Handler => {
  const [sku, count] = [NAMES[below(NAMES.length)]!, 2 + below(3)]
  const isSimple = below(3) > 0
  const edits = Object.entries((isSimple ? simpleEdits : otherEdits)(sku, count))
  const [kind, run] = edits[below(edits.length)]!
  const name = `${kind} ${sku} ${count}`
  if (below(6) === 0) return { name: `${name}, with a time`, run: (s) => [run(s), Object.assign(s, { at: count })] }
  return { name, run, ...(isSimple && { item: `${kind.split(' ')[0]} ${sku}` }) }
}

/** The data after the handlers have run one after the other. */
export const serially = (data: Draft, handlers: readonly Handler[]): Draft => {
  const session = structuredClone(data)
  for (const { run } of handlers) run(session)
  return session
}

/** All orders of all selections, including the empty one. */
export const ordersOf = <T>(items: readonly T[]): T[][] => [
  [],
  ...items.flatMap((item, at) => ordersOf(items.toSpliced(at, 1)).map((rest) => [item, ...rest])),
]

export const isAmong = (value: unknown, values: readonly unknown[]): boolean =>
  values.some((other) => isDeepStrictEqual(value, other))

/** True if everything that a request has changed shows in the result. */
export const isKept = (read: Draft, wrote: Draft, result: Draft): boolean => {
  if (isDeepStrictEqual(read, wrote) || isDeepStrictEqual(wrote, result)) return true
  if (Array.isArray(read) && (Array.isArray(wrote) || wrote === undefined)) {
    const [is = [], now = []] = [wrote, result]
    const shows = (item: unknown) =>
      isAmong(item, read) === isAmong(item, is) || isAmong(item, is) === isAmong(item, now)
    return [...read, ...is].every(shows)
  }
  if (![read, wrote, result].every((value) => typeof value === 'object')) return false
  return Object.keys({ ...read, ...wrote }).every((key) => isKept(read[key], wrote[key], result[key]))
}
