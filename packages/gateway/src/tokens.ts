/** Parses and checks the access tokens with which clients authenticate. Each token has a name and a scope. */
import { hash, timingSafeEqual } from 'node:crypto'
import { SojournError, tryOrUndefined } from '@sojourn/core/internal'

/** The permissions of a token. Each scope includes the previous one. */
export type TokenScope = 'read' | 'write' | 'admin'

const SCOPES: readonly TokenScope[] = ['read', 'write', 'admin']

/** The authenticated principal: the name and permissions that belong to a valid token. */
export interface Bearer {
  readonly name: string
  readonly scope: TokenScope
}

/** Looks up the tokens that clients present. */
export interface TokenBook {
  /** Returns the token's name and scope, or undefined if the token is unknown. Runs in constant time. */
  check(presented: string): Bearer | undefined
}

/**
 * Returns true if `scope` includes `needed`.
 * @example
 * allows('admin', 'write') // true: each scope contains those before it
 */
export const allows = (scope: TokenScope, needed: TokenScope): boolean =>
  SCOPES.indexOf(scope) >= SCOPES.indexOf(needed)

interface TokenEntry extends Bearer {
  readonly digest: Buffer
  /** True if the token cannot have enough bits for a TLS key. A hash does not show that. */
  readonly isWeakKey: boolean
}

export const MIN_TOKEN_CHARS = 16
const NAME = /^[A-Za-z0-9._-]{1,64}$/
const DIGEST = /^sha256:([0-9a-f]{64})$/i
/** A comment may also follow a comma, because no entry can begin with `#`. */
const COMMENT = /(^|[\s,])#.*$/gm
/** The rest of an entry that was appended to a file without a final line break, and so has joined the previous token. */
const JOINED_ENTRY = /:(read|write|admin):.{16}/i
const JOINED =
  'seems to be two entries without a line break between them, so neither token would work. Add the line break. If it is one token, give its hash'

/** RFC 9257 asks this of a pre-shared key, because a recorded handshake lets anybody test guesses. */
const MIN_KEY_BITS = 128

/** Returns the entropy that a token has if it is random: as hex digits, as text in one case, or as Base64. */
const maxBitsOf = (token: string): number => {
  const hasBothCases = /[a-z]/.test(token) && /[A-Z]/.test(token)
  return token.length * (/^[\da-f]+$/i.test(token) ? 4 : hasBothCases ? 6 : 5)
}

const digestOf = (token: string): Buffer => hash('sha256', token, 'buffer')

/**
 * Parses `name:scope:token` entries, separated by white space or commas. A `#` at the start of a line or after a space
 * begins a comment up to the end of the line; elsewhere it is part of the token. Errors name only the position of an
 * entry, because the text is secret. A name may have several tokens, as it does during a rotation.
 * @example
 * parseTokens('shop:write:a-long-random-text, ops:admin:another-long-text')
 * @throws INVALID_OPTION
 */
export const parseTokens = (text: string, option = 'tokens'): TokenEntry[] => {
  const fail = (index: number, reason: string): never => {
    throw new SojournError('INVALID_OPTION', `${option}: entry ${index + 1} ${reason}`, { option })
  }
  return text
    .replace(COMMENT, '')
    .split(/[\s,]+/)
    .filter((entry) => entry !== '')
    .map((entry, index): TokenEntry => {
      const [, name = '', rawScope = '', token = ''] =
        /^([^:]*):([^:]*):(.*)$/.exec(entry) ?? fail(index, 'is not name:scope:token')
      const scope = rawScope.toLowerCase() as TokenScope
      if (!NAME.test(name)) fail(index, 'has a name that is not 1 to 64 letters, digits, dots, dashes or underscores')
      if (!SCOPES.includes(scope)) fail(index, `has a scope that is not ${SCOPES.join(', ')}`)
      const digestMatch = DIGEST.exec(token)
      if (JOINED_ENTRY.test(token)) fail(index, JOINED)
      if (!digestMatch && /^sha256:/i.test(token)) fail(index, 'has a hash that is not sha256: and 64 hex digits')
      if (!digestMatch && token.length < MIN_TOKEN_CHARS)
        fail(index, `has a token of fewer than ${MIN_TOKEN_CHARS} characters`)
      if (digestMatch) return { name, scope, digest: Buffer.from(digestMatch[1]!, 'hex'), isWeakKey: false }
      return { name, scope, digest: digestOf(token), isWeakKey: maxBitsOf(token) < MIN_KEY_BITS }
    })
}

export const isTokenList = (text: string): boolean => tryOrUndefined(() => parseTokens(text).length > 0) === true

/**
 * The currently valid tokens. Only their hashes are kept in memory.
 * @example
 * const tokens = new Tokens(parseTokens('shop:write:a-long-random-text'))
 * tokens.check('a-long-random-text') // { name: 'shop', scope: 'write' }
 */
export class Tokens implements TokenBook {
  #entries: readonly TokenEntry[] = []
  #digests: readonly Buffer[] = []

  constructor(entries: readonly TokenEntry[]) {
    this.replace(entries)
  }

  /** The SHA-256 hashes, from which the TLS keys of clients follow. */
  get digests(): readonly Buffer[] {
    return this.#digests
  }

  get size(): number {
    return this.#entries.length
  }

  replace(entries: readonly TokenEntry[]): void {
    this.#entries = entries
    this.#digests = entries.map(({ digest }) => digest)
  }

  /**
   * Also accepts a token with the final line break of the file that it was read from. The exact text comes first,
   * because an entry may be the hash of such a whole file.
   */
  check(presented: string): Bearer | undefined {
    return this.#find(presented) ?? (presented.endsWith('\n') ? this.#find(presented.trimEnd()) : undefined)
  }

  #find(token: string): Bearer | undefined {
    const digest = digestOf(token)
    let found: Bearer | undefined
    // Compare with every entry, so that the timing does not reveal which one matched.
    for (const { name, scope, digest: expected } of this.#entries)
      if (timingSafeEqual(digest, expected)) found = { name, scope }
    return found
  }
}
