/**
 * A log in memory of the sessions that recently ended or expired. Apps poll it through `recentEnds` to close the
 * sockets of those sessions. It is created by the first such call.
 */
import { MAX_RECENT_ENDS, type RecentEnds, type SessionKey } from '@sojourn/core/internal'
import type { Runtime } from '../runtime.js'

const PREFIX_BYTES = 8

export class EndLog {
  /** A position is this random prefix and the count of ends, so that one from another process is not taken for ours. */
  readonly #prefix: string
  /** A ring buffer. */
  readonly #handles: SessionKey[] = []
  #totalEnds = 0

  constructor({ events, settings }: Runtime) {
    this.#prefix = `${settings.ports.random.bytes(PREFIX_BYTES).toHex()}.`
    const add = ({ handle }: { readonly handle: SessionKey }) => {
      this.#handles[this.#totalEnds++ % MAX_RECENT_ENDS] = handle
    }
    events.on('ended', add)
    events.on('expired', add)
  }

  /** Returns the current position, and the ends after `position`. It omits `handles` if some may have been missed. */
  since(position = ''): RecentEnds {
    const positions = [this.#prefix + this.#totalEnds]
    const startIndex = position.startsWith(this.#prefix) ? Number(position.slice(this.#prefix.length)) : Number.NaN
    const length = this.#totalEnds - startIndex
    if (!Number.isInteger(length) || length < 0 || length > this.#handles.length) return { positions }
    return {
      positions,
      handles: Array.from({ length }, (_, at) => this.#handles[(startIndex + at) % MAX_RECENT_ENDS]!),
    }
  }
}
