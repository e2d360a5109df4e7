/** Random data and handlers in which the order of keys matters. */
import type { Seeded } from '../seeded.js'
import type { Draft } from './list-world.js'

/** With array indexes, the empty key, a key that JSON escapes, and `id7` and `id4065`, which have the same hash. */
const KEYS = ['tea', 'milk', 'coffee', 'Bread', '10', '9', '', '$ref', 'é', 'id7', 'id4065']

const anyKey = ({ below }: Seeded): string => KEYS[below(KEYS.length)]!

export const anyObject = (random: Seeded, depth = 0): Draft =>
  Object.fromEntries(
    Array.from({ length: random.below(depth === 0 ? 7 : 4) }, () => [anyKey(random), anyValue(random, depth + 1)]),
  )

const anyValue = (random: Seeded, depth: number): unknown => {
  const kind = random.below(depth > 2 ? 2 : 5)
  if (kind < 2) return kind === 0 ? random.below(3) : `text ${random.below(3)}`
  if (kind === 2) return Array.from({ length: random.below(4) }, () => anyValue(random, depth + 1))
  return anyObject(random, depth)
}

const reversed = (object: object): object => Object.fromEntries(Object.entries(object).reverse())

/** Sets, deletes or moves a key, or edits an array, anywhere in the data. */
export const moveAnything = (random: Seeded, draft: Draft): void => {
  const { below } = random
  const places: Draft[] = [draft]
  for (const place of places) places.push(...Object.values(place).filter((value) => typeof value === 'object'))
  const place = places[below(places.length)]
  const keys = Object.keys(place)
  const key = keys[below(keys.length)]
  const value = place[key!]
  if (typeof value === 'object' && !Array.isArray(value) && below(5) === 0) place[key!] = reversed(value)
  else if (Array.isArray(place))
    place.splice(below(place.length + 1), below(2), ...(below(3) ? [anyValue(random, 1)] : []))
  else if (key === undefined || below(2) === 0) place[anyKey(random)] = anyValue(random, 1)
  else {
    delete place[key]
    if (below(3) > 0) place[key] = value
  }
}
