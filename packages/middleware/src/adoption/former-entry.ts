/**
 * Translates an entry of a previous store into a session. Adoption and `sojourn import` both use this one mapping. If
 * they named a session differently, an import would miss its cookie, and would not see that it has ended.
 */
import { tryOrUndefined } from '@sojourn/core/internal'

/**
 * The start of an id that names a key and a *generation*. Since version 11.2, @fastify/session keeps a session's key at
 * a login, and gives it a new generation instead. Its cookie opens the session only in that generation.
 */
const GENERATION_PREFIX = '@fastify/session:v1.'
const METADATA = '__fastifySessionMetadata'

export interface FormerSession {
  /** The id in the only cookie that opens it. Sojourn stores the session under this id. */
  readonly id: string
  /** Its fields, without those that belong to the id. */
  readonly data: object
  /** The lifetime that each use renews, in milliseconds: the `maxAge` of the cookie, or that of koa-session. */
  readonly idleTimeoutMs: number | undefined
  /** Without such a lifetime, the end that its cookie has, if any: a date, or its text. */
  readonly fixedEnd: unknown
}

interface StoredFields {
  readonly cookie?: { readonly originalMaxAge?: unknown; readonly expires?: unknown } | null
  readonly _maxAge?: unknown
  readonly [METADATA]?: { readonly generation?: unknown } | null
}

/** Returns the session that an entry stands for. @param key the entry's key, without the previous store's prefix */
export const formerSessionOf = (key: string, stored: object): FormerSession => {
  const { [METADATA]: metadata, ...fields } = stored as StoredFields
  const maxAge = fields.cookie?.originalMaxAge ?? fields._maxAge
  const idleTimeoutMs = typeof maxAge === 'number' ? Math.ceil(maxAge) : undefined
  const generation = metadata?.generation
  return {
    id: generation ? GENERATION_PREFIX + Buffer.from(JSON.stringify([key, generation])).toString('base64url') : key,
    data: metadata === undefined ? stored : fields,
    idleTimeoutMs,
    // With a `maxAge`, the stored `expires` may be stale, because stores do not renew it.
    fixedEnd: idleTimeoutMs === undefined ? fields.cookie?.expires || undefined : undefined,
  }
}

/** Returns the key under which the previous store has the session that a cookie's id names. */
export const formerKeyOf = (id: string): string => {
  if (!id.startsWith(GENERATION_PREFIX)) return id
  const text = Buffer.from(id.slice(GENERATION_PREFIX.length), 'base64url').toString()
  return tryOrUndefined(() => String(JSON.parse(text)[0])) ?? id
}
