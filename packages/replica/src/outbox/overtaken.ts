/**
 * Remembers the last live state of the sessions whose end has overtaken their earlier writes (ADR 82).
 *
 * Those writes meet a tombstone when they arrive, and change nothing, so they would leave no events here. If their region
 * were then lost before it had delivered them, no other could. So they are applied to the remembered state instead, which
 * exists only in memory, and only for the sake of the events.
 */
import type { EndedRecord, SessionKey } from '@sojourn/core/internal'
import type { Entry, Origin } from '@sojourn/store'

/** The memory of a remembered session besides its record. */
const OVERHEAD_BYTES = 256

export interface OvertakenSession {
  readonly tombstone: EndedRecord
  /** The origin of the end: the feed that has sent it ahead, and a sequence in that feed which includes it. */
  readonly end: Origin
  /** The session's last live state. Undefined if the session has not arrived yet. */
  readonly entry: Entry | undefined
}

const bytesOf = ({ entry }: OvertakenSession): number => OVERHEAD_BYTES + (entry?.size ?? 0)

export class OvertakenSessions {
  readonly #maxBytes: number
  /** The least recently changed first. */
  readonly #sessions = new Map<SessionKey, OvertakenSession>()
  #bytes = 0

  /**
   * @param maxBytes the memory beyond which the oldest sessions are forgotten. Their own region still delivers their
   *   events
   */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  get(key: SessionKey): OvertakenSession | undefined {
    return this.#sessions.size === 0 ? undefined : this.#sessions.get(key)
  }

  set(key: SessionKey, session: OvertakenSession): void {
    this.delete(key)
    this.#sessions.set(key, session)
    this.#bytes += bytesOf(session)
    for (const oldest of this.#sessions.keys()) {
      if (this.#bytes <= this.#maxBytes) return
      this.delete(oldest)
    }
  }

  delete(key: SessionKey): void {
    const session = this.#sessions.get(key)
    if (session === undefined) return
    this.#sessions.delete(key)
    this.#bytes -= bytesOf(session)
  }
}
