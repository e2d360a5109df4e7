/**
 * The call by which a login tells the requests beside it that it replaces their id (ADR 90). They may run in any process,
 * so they meet at the owner of that id's shard. It keeps a text for each such id, in memory and for a short time.
 */
import type { ReplacedByOptions } from './options.generated.js'

/** A request that still has an id this long after a login has replaced it does not overlap that login. */
export const LOGIN_OVERLAP_MS = 60_000

/** The longest text, in UTF-16 code units. */
export const MAX_REPLACEMENT_CHARS = 4_096

/**
 * The text for a login's new id. The first read or change under that id deletes it, but no renewal does. Until then, the
 * user has seen nothing of the session, so a save can still take its place before the login.
 */
export const UNUSED_ID = 'unused'

/** For middleware, not for applications. */
export interface ReplacedIdCall {
  /**
   * @internal Returns the text that a login has left for this id, or '' for none. While there is one, other than
   * {@link UNUSED_ID}, the saves of requests under that id fail with SESSION_NOT_FOUND.
   */
  replacedBy(id: string, options?: ReplacedByOptions): Promise<string>
}
