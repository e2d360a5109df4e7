/**
 * Detects options that must be equal in all regions but differ. Both sides of a new link exchange hashes of them, and
 * report a fault for any difference; the link stays open.
 */
import { createHash } from 'node:crypto'
import { type Options, optionsOfGroup, quoted, SojournError } from '@sojourn/core/internal'
import type { Peer, PeerLink } from './peer.js'

/** The hash of each shared option with its path, as in the `options` message. */
type OptionHashes = readonly { readonly option: string; readonly hash: string }[]

const HASH_DIGITS = 16

interface Settings {
  readonly [name: string]: unknown
}

/** Hashes the options that a table marks as shared, except secrets. `settings` has the values of the table. */
export const hashSharedOptions = (table: Options, settings: Settings, prefix = ''): OptionHashes =>
  Object.entries(table).flatMap(([name, option]) => {
    const path = `${prefix}${name}`
    const value = settings[name]
    const nestedTable = optionsOfGroup(option)
    if (nestedTable) return value === undefined ? [] : hashSharedOptions(nestedTable, value as Settings, `${path}.`)
    return option.isShared && !option.isSecret ? [{ option: path, hash: hashOf(value) }] : []
  })

/** Hashes a value. Lists are sorted, because their order does not matter. */
const hashOf = (value: unknown): string =>
  createHash('sha256')
    .update(JSON.stringify(Array.isArray(value) ? value.toSorted() : (value ?? null)))
    .digest('hex')
    .slice(0, HASH_DIGITS)

export class SharedOptions {
  readonly #hashes: OptionHashes
  readonly #onError: (error: SojournError) => void
  readonly #differing = new WeakMap<Peer, readonly string[]>()

  constructor(hashes: OptionHashes, onError: (error: SojournError) => void) {
    this.#hashes = hashes
    this.#onError = onError
  }

  sendHashes(link: PeerLink): void {
    if (link.can('options')) link.send({ type: 'options', hashes: this.#hashes })
  }

  /** Reports a difference. Options that only one side has are ignored. */
  received(peer: Peer, peerHashes: OptionHashes): void {
    const differing = this.#hashes
      .filter(({ option, hash }) => peerHashes.some((other) => other.option === option && other.hash !== hash))
      .map(({ option }) => option)
    this.#differing.set(peer, differing)
    if (differing.length === 0) return
    const text = `${quoted(peer.region)} has other values for ${differing.join(', ')}. Set the same in all regions`
    this.#onError(new SojournError('OPTIONS_DIFFER', text))
  }

  /** Returns the names of the options that differ, or undefined until the peer has sent its hashes. */
  differingOptionsOf(peer: Peer): readonly string[] | undefined {
    return this.#differing.get(peer)
  }
}
