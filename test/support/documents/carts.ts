/** Random carts, with the options that an app may declare for them, and the handlers that edit them. */
import type { Seeded } from '../seeded.js'
import type { Change, Declared, Draft } from './list-world.js'

/** The ways in which apps keep the lines of a cart. */
export interface CartLayout {
  /** True for an array of lines, and false for an object with the products as keys. */
  readonly isArray: boolean
  /** True if the lines are in `cart.lines`, beside other fields of the cart. */
  readonly isNested: boolean
  /** True if new lines and carts hold the time of their request, so that two of them disagree. */
  readonly hasTimes: boolean
  /** True if a line has an array and an object inside it. */
  readonly hasDetails: boolean
}

export interface CartHandler {
  readonly name: string
  readonly kind: string
  readonly sku: string
  readonly run: Change
}

const SKUS = ['tea', 'jam']

const oneOf = <T>({ below }: Seeded, values: readonly T[]): T => values[below(values.length)]!

export const anyLayout = ({ below }: Seeded): CartLayout => ({
  isArray: below(2) === 0,
  isNested: below(2) === 0,
  hasTimes: below(2) === 0,
  hasDetails: below(2) === 0,
})

export const pointerOfLines = ({ isNested }: CartLayout): string => (isNested ? '/cart/lines' : '/cart')

/** Returns the array or object that holds the lines, if the session has a cart. */
const containerOf = ({ isNested }: CartLayout, session: Draft): Draft => (isNested ? session.cart?.lines : session.cart)

export const linesOf = (layout: CartLayout, session: Draft): Draft[] =>
  Object.values(containerOf(layout, session) ?? {})

/** Draws `counters`, `merge` and `atomic`: none, one or several of them, each at any depth of the cart. */
export const anyDeclared = (random: Seeded, layout: CartLayout): Declared => {
  const lines = pointerOfLines(layout)
  const counters = [`${lines}/*/quantity`, `${lines}/*/stats/clicks`, `${lines}/*/likes`]
  const merge = oneOf(random, ['', '/cart', lines, `${lines}/*`, `${lines}/*/notes`])
  const atomic = oneOf(random, ['', '/cart', lines, `${lines}/*`, `${lines}/*/stats`, `${lines}/*/notes`])
  return {
    counters: random.below(3) > 0 ? counters : [],
    merge: random.below(2) === 0 ? [merge] : [],
    atomic: random.below(3) === 0 ? [atomic] : [],
  }
}

/** Returns the handlers of one request by their kind. `time` differs for each request. */
const changesOf = (layout: CartLayout, sku: string, time: number) => {
  const { isArray, isNested, hasTimes, hasDetails } = layout
  const newLine = (quantity: number) => ({
    sku,
    quantity,
    ...(hasTimes && { addedAt: time }),
    ...(hasDetails && { notes: [], stats: { clicks: 1, ...(hasTimes && { since: time }) } }),
  })
  const containerWith = (lines: Draft[]) => (isArray ? lines : Object.fromEntries(lines.map((one) => [one.sku, one])))
  const cartWith = (lines: Draft[]) =>
    isNested ? { lines: containerWith(lines), currency: 'EUR', ...(hasTimes && { at: time }) } : containerWith(lines)
  const assignLines = (session: Draft, lines: Draft[]) => {
    if (isNested && session.cart) session.cart.lines = containerWith(lines)
    else session.cart = cartWith(lines)
  }
  const lineIn = (session: Draft) => linesOf(layout, session).find((line) => line.sku === sku)
  const otherLinesIn = (session: Draft) => linesOf(layout, session).filter((line) => line.sku !== sku)
  /** Puts a line into the cart, in the place of the product's line if there is one. */
  const put = (session: Draft, line: Draft) => {
    session.cart ??= cartWith([])
    const container = containerOf(layout, session)
    const index = linesOf(layout, session).indexOf(lineIn(session))
    if (!isArray) container[sku] = line
    else if (index < 0) container.push(line)
    else container[index] = line
  }
  const withLine = (change: (line: Draft, session: Draft) => void) => (session: Draft) => {
    if (lineIn(session)) change(lineIn(session), session)
  }
  return {
    add: (session: Draft) => {
      if (!lineIn(session)) put(session, newLine(0))
      lineIn(session).quantity++
    },
    'add by assignment': (session: Draft) => {
      const line = lineIn(session) ?? newLine(0)
      assignLines(session, [...otherLinesIn(session), { ...line, quantity: line.quantity + 1 }])
    },
    'replace the line': (session: Draft) => put(session, newLine(time)),
    'replace the cart': (session: Draft) => {
      session.cart = cartWith([newLine(time)])
    },
    'set the quantity': withLine((line) => {
      line.quantity = time
    }),
    like: withLine((line) => {
      line.likes = (line.likes ?? 0) + 1
    }),
    wrap: withLine((line) => {
      line.paper = `paper ${time}`
    }),
    note: withLine((line) => {
      if (!hasDetails) return
      line.notes.push(`note ${time}`)
      line.stats.clicks++
    }),
    remove: withLine((line, session) => {
      const container = containerOf(layout, session)
      if (isArray) container.splice(container.indexOf(line), 1)
      else delete container[sku]
    }),
    filter: (session: Draft) => assignLines(session, otherLinesIn(session)),
    empty: (session: Draft) => assignLines(session, []),
    'delete the cart': (session: Draft) => {
      delete session.cart
    },
  } satisfies Record<string, Change>
}

/** Returns a session without a cart, or with a cart of up to two lines. */
export const anyCartSession = (random: Seeded, layout: CartLayout): Draft => {
  const session = { user: 'ada' }
  if (random.below(3) === 0) return session
  changesOf(layout, '', 1).empty(session)
  for (const sku of SKUS) if (random.below(2) === 0) changesOf(layout, sku, 1).add(session)
  return session
}

/** Half of the handlers add a product, because two creations of one line are the hardest case. */
export const anyCartHandler = (random: Seeded, layout: CartLayout, time: number): CartHandler => {
  const sku = random.below(4) === 0 ? SKUS[1]! : SKUS[0]!
  const changes = changesOf(layout, sku, time)
  const [kind, run] = random.below(2) === 0 ? ['add', changes.add] : oneOf(random, Object.entries(changes))
  return { name: `${kind} ${sku}`, kind, sku, run }
}
