/** A store of express-session that works as connect-redis does, on a clock that a test moves. */
import type { AnyData, Clock } from '@sojourn/core/internal'
import session from 'express-session'

type Done = (error?: unknown, result?: AnyData) => void

export class JsonStore extends session.Store {
  readonly entries = new Map<string, { readonly data: string; expiresAt: number }>()
  readonly #clock: Clock
  readonly #ttlMs: number

  constructor(clock: Clock, ttlMs: number) {
    super()
    this.#clock = clock
    this.#ttlMs = ttlMs
  }

  read(id: string): AnyData {
    const entry = this.entries.get(id)
    return entry && entry.expiresAt > this.#clock.now() ? JSON.parse(entry.data) : null
  }

  /** Saves fields as an old instance does. */
  write(id: string, fields: object): void {
    this.set(id, { ...fields, cookie: new session.Cookie() })
  }

  get(id: string, done: Done): void {
    done(null, this.read(id))
  }

  set(id: string, data: object, done?: Done): void {
    this.entries.set(id, { data: JSON.stringify(data), expiresAt: this.#clock.now() + this.#ttlMs })
    done?.()
  }

  override touch(id: string, _data?: object, done?: Done): void {
    if (this.read(id)) this.entries.get(id)!.expiresAt = this.#clock.now() + this.#ttlMs
    done?.()
  }

  destroy(id: string, done?: Done): void {
    this.entries.delete(id)
    done?.()
  }
}
