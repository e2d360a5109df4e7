/**
 * Detects options that must be equal in all regions but differ. Both sides of a new link exchange hashes of them, and
 * report a fault for any difference; the link stays open.
 */
import { createHash } from 'node:crypto'
import { type Options, optionsOfGroup } from '@sojourn/core/internal'

/** The hash of each shared option with its path, as in the `options` message. */
export type OptionHashes = readonly { readonly option: string; readonly hash: string }[]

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

/** Returns the paths of the options whose hashes differ. Options that only one side has are ignored. */
export const differingOptions = (ownHashes: OptionHashes, peerHashes: OptionHashes): string[] =>
  ownHashes
    .filter(({ option, hash }) => peerHashes.some((other) => other.option === option && other.hash !== hash))
    .map(({ option }) => option)
