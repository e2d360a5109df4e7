/**
 * The clicks that a visitor can make on the demo page, which simulates a shop in three regions. Each click is a word
 * such as `eu.login`, so that a history fits on the command line of `npm run replay`.
 */
import type { Prng } from '../machine/prng.js'

export const REGIONS = ['eu', 'us', 'ap'] as const
export const LINKS = ['eu-us', 'eu-ap', 'us-ap'] as const
export const PRODUCTS = ['tea', 'honey'] as const
/** The values of the session's field `delivery`. Unlike two cart lines, two of them cannot both be kept. */
export const DELIVERIES = ['post', 'pickup'] as const
/** One-way delay of a link, milliseconds. A handshake must fit into the default `links.timeout`. */
export const LATENCY_MS = { min: 20, usual: 80, max: 400 }
/** The simulation keeps all clicks in memory, so it refuses more than this number. */
export const MAX_CLICKS = 20_000
/** Simulated time stops this long after the last click, in milliseconds. Connected regions converge well before. */
export const QUIET_MS = 15_000

export type RegionName = (typeof REGIONS)[number]
export type LinkName = (typeof LINKS)[number]
export type Product = (typeof PRODUCTS)[number]
type Delivery = (typeof DELIVERIES)[number]
export type ShopAction = 'login' | Product | Delivery | 'logout'

export const isDelivery = (action: string): action is Delivery => DELIVERIES.includes(action as Delivery)

/** A click on a link. A number sets its latency. */
export type LinkClick = `${LinkName}.${'cut' | 'heal' | number}`

/** A click on a shop or a link. */
export type Click = `${RegionName}.${ShopAction | 'stop' | 'start'}` | LinkClick

/** Clicks, and pauses in whole milliseconds. */
export type ClickScript<C = Click> = readonly (C | number)[]

export const regionsOf = (link: LinkName) => link.split('-') as [RegionName, RegionName]

/** Builds a record with one value for each name. */
export const byName = <K extends string, V>(names: readonly K[], make: (name: K) => V) =>
  Object.fromEntries(names.map((name) => [name, make(name)])) as Record<K, V>

export const PARTITION_ASIA: readonly LinkClick[] = ['eu-ap.cut', 'us-ap.cut']
export const HEAL_LINKS: readonly LinkClick[] = LINKS.map((link) => `${link}.heal` as const)

/** Heals every link and starts every region. */
export const REPAIRS: readonly Click[] = [...HEAL_LINKS, ...REGIONS.map((region) => `${region}.start` as const)]

/**
 * Draws a click: mostly shopping, and sometimes a fault. Its button may be disabled at the moment. It never chooses a
 * delivery, so any write that random clicks lose in Sojourn is a bug.
 */
export const randomClick = (random: Prng): Click => {
  if (random.chance(0.8))
    return `${random.pick(REGIONS)}.${random.weighted({ tea: 12, honey: 12, login: 10, logout: 1, stop: 1, start: 5 })}`
  const action = random.weighted({ cut: 2, heal: 5, slide: 1 })
  return `${random.pick(LINKS)}.${action === 'slide' ? random.int(LATENCY_MS.min, LATENCY_MS.max) : action}`
}
