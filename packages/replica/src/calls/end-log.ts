/** Remembers the latest ends and expiries in memory, from the first call that asks for them (ADR 66). */
import { MAX_RECENT_ENDS, type RecentEnds, type SessionKey } from '@sojourn/core/internal'
import type { Runtime } from '../runtime.js'

const NAME_BYTES = 8

export class EndLog {
  /** Begins each position, so that those of another process or region are not taken for this log's. */
  readonly #name: string
  /** A ring. */
  readonly #handles: SessionKey[] = []
  #count = 0

  constructor({ events, settings }: Runtime) {
    this.#name = `${Buffer.from(settings.ports.random.bytes(NAME_BYTES)).toString('hex')}.`
    const add = ({ key }: { readonly key: SessionKey }) => {
      this.#handles[this.#count++ % MAX_RECENT_ENDS] = key
    }
    events.on('ended', add)
    events.on('expired', add)
  }

  since(position = ''): RecentEnds {
    const positions = [this.#name + this.#count]
    const from = position.startsWith(this.#name) ? Number(position.slice(this.#name.length)) : Number.NaN
    const length = this.#count - from
    if (!Number.isInteger(length) || length < 0 || length > this.#handles.length) return { positions }
    return { positions, handles: Array.from({ length }, (_, at) => this.#handles[(from + at) % MAX_RECENT_ENDS]!) }
  }
}
