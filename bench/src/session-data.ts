/** The content of the measured sessions. */
import { randomBytes } from 'node:crypto'

/** 165 bytes of JSON: a user, a small cart and a token. */
export const sessionData = (number: number) => ({
  user: `u-${String(number).padStart(7, '0')}`,
  name: 'Ada Lovelace',
  roles: ['customer'],
  theme: 'dark',
  views: 12,
  cart: { count: 2, total: 4_950 },
  lastPath: '/products/1234',
  csrf: String(number).padStart(6, '0'),
})

export type SessionData = ReturnType<typeof sessionData>

export const cartLine = (number: number) => ({
  sku: `sku-${number}`,
  name: `Product number ${number}`,
  price: 1_999 + number,
  quantity: 1,
  options: { size: 'M' },
})

/** 3.4 kB of tokens from an identity provider, and a cart. */
const shopper = (lines: number) => ({
  tokens: { access: 'a'.repeat(1_500), id: 'i'.repeat(1_200), refresh: 'r'.repeat(700) },
  lines: Array.from({ length: lines }, (_, number) => cartLine(number)),
})

export const token = (length: number): string => randomBytes(length * 0.75).toString('base64url')

/** 4.5 kB. The tokens are random, because Redis compresses its copy. */
export const shopperData = (number: number) => ({
  ...sessionData(number),
  tokens: { access: token(1_500), id: token(1_200), refresh: token(700) },
  lines: Array.from({ length: 10 }, (_, line) => cartLine((number % 977) + line)),
})

/** What the sessions of an app have besides {@link sessionData}. */
export const SIZES = {
  '165 bytes': {},
  'cart of 10': shopper(10),
  'cart of 50': shopper(50),
  'cart of 200': shopper(200),
  'list of 2,000': { seen: Array.from({ length: 2_000 }, (_, number) => number) },
}

export type Size = keyof typeof SIZES

export const SESSION_BYTES = JSON.stringify(sessionData(0)).length

/** As long as an id that a store chooses. */
export const numberedId = (number: number): string => String(number).padStart(43, 'session-')

/** A new value for the field that updates change, because Sojourn would not store an equal one. */
export const lastPath = (number: number): string => `/products/${(number % 36 ** 4).toString(36).padStart(4, '0')}`

/** Signs the cookies of every app, whatever its store. */
export const SECRET = 'a secret of the benchmark, for cookies too'

/** Sojourn's default idle timeout. */
export const IDLE_TIMEOUT_MS = 30 * 60_000
