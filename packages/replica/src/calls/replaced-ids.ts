/**
 * Remembers the ids that logins are replacing, or have just replaced (see `ReplacedIdCall`). The texts contain the new
 * ids, so they stay in this process's memory. After a handover, a request beside a login finds its session ended.
 */
import {
  type Clock,
  type FieldUses,
  LOGIN_OVERLAP_MS,
  type ReplacedByOptions,
  type ResolvedId,
  UNUSED_ID,
} from '@sojourn/core/internal'

/** Bounds the memory of a shard, in characters. That is enough for some thousand logins a minute. */
const MAX_CHARS = 1_024 * 1_024
/** The characters that an entry counts as, besides its text. */
const ENTRY_CHARS = 128

const nameOf = ({ key, secret = '' }: ResolvedId): string => key + secret

export class ReplacedIds {
  readonly #clock: Pick<Clock, 'monotonic'>
  /** By the hashes of their ids, and in the order in which they end. */
  readonly #entries = new Map<string, { readonly text: string; readonly until: number }>()
  #chars = 0

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** Returns the text for an id, or '' if it has none. */
  textOf(id: ResolvedId): string {
    if (this.#entries.size === 0) return ''
    const entry = this.#entries.get(nameOf(id))
    return entry !== undefined && entry.until > this.#clock.monotonic() ? entry.text : ''
  }

  /** Notes that a request has read or changed the session of an id. */
  noteUse(id: ResolvedId): void {
    if (this.textOf(id) === UNUSED_ID) this.#forget(nameOf(id))
  }

  /**
   * False if a login is copying the session, and would miss the save, or if the save comes too late to precede one.
   * @param hasChanges express-session repeats a login's save without any, which is no use of the id
   */
  admitsSave(id: ResolvedId, { precedesLogin }: FieldUses, hasChanges: () => boolean): boolean {
    const text = this.textOf(id)
    if (text !== UNUSED_ID) return text === '' && !precedesLogin
    if (!precedesLogin && hasChanges()) this.noteUse(id)
    return true
  }

  /** Performs the call `replacedBy`. */
  ask(id: ResolvedId, { set: text, unlessSet }: ReplacedByOptions): string {
    const present = this.textOf(id)
    if (text === undefined || (unlessSet && present !== '' && present !== UNUSED_ID)) return present
    const now = this.#clock.monotonic()
    this.#forget(nameOf(id))
    if (text === '') return text
    this.#entries.set(nameOf(id), { text, until: now + LOGIN_OVERLAP_MS })
    this.#chars += text.length + ENTRY_CHARS
    for (const [name, { until }] of this.#entries) {
      if (until > now && this.#chars <= MAX_CHARS) break
      this.#forget(name)
    }
    return text
  }

  #forget(name: string): void {
    const entry = this.#entries.get(name)
    if (entry !== undefined) this.#chars -= entry.text.length + ENTRY_CHARS
    this.#entries.delete(name)
  }
}
