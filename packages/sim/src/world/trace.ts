/**
 * Records the events of a world (one simulated run), as a transcript for people and as a hash for determinism tests.
 */
import { createHash, type Hash } from 'node:crypto'

/** The transcript is cut off after this many lines. Later lines still go into the hash. */
const MAX_LINES = 20_000

/** Equal hashes show that two runs had the same events. */
export class Trace {
  readonly #hash: Hash = createHash('sha256')
  readonly #now: () => number
  readonly lines: string[] = []

  constructor(now: () => number) {
    this.#now = now
  }

  /** Adds a line to the transcript. */
  report(source: string, text: string): void {
    const line = `${formatSeconds(this.#now())} ${source.padEnd(6)} ${text}`
    this.#hash.update(line)
    if (this.lines.length < MAX_LINES) this.lines.push(line)
  }

  /** Adds an event to the hash, but not to the transcript. */
  addToHash(text: string, bytes?: Uint8Array): void {
    this.#hash.update(`${this.#now()} ${text}`)
    if (bytes) this.#hash.update(bytes)
  }

  digest(): string {
    return this.#hash.copy().digest('hex').slice(0, 16)
  }
}

/** Formats a time as seconds, padded to the width of the transcript's first column. */
export const formatSeconds = (ms: number): string => (ms / 1_000).toFixed(3).padStart(9)
