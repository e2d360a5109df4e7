/**
 * Reads keys by alias. Key names are never stored, so `SCAN` lists each key under an alias that contains the handle
 * (public name) of its session: see `listing.ts`. Aliases can be read and deleted, but not written.
 */
import { hash } from 'node:crypto'
import { dataFromJson, SojournError } from '@sojourn/core/internal'
import type { EntryStore } from './entry.js'
import type { Keyspace } from './keyspace.js'
import { handleInAlias } from './listing.js'
import { decodeValue, type StoredKey } from './values.js'

/** @param requireAdmin throws unless the client is an admin. A handle alone must not reveal a session's data. */
export const createAliasStore = (keyspace: Keyspace, requireAdmin: () => void): EntryStore => ({
  async find({ db, name }) {
    requireAdmin()
    const handle = handleInAlias(name)!
    const { data, expiresAt = 0 } = await keyspace.askOwner({ call: 'inspect', handle, pointers: [''] })
    const stored = data && (dataFromJson(data['']) as StoredKey)
    if (stored?.$db !== db) return undefined
    const ttlMs = Math.max(1, Math.round(expiresAt - keyspace.now()))
    return {
      handle,
      value: decodeValue(stored),
      flags: stored.flags,
      ttlMs,
      version: hash('sha256', JSON.stringify(data)),
    }
  },
  apply() {
    throw new SojournError('INVALID_DATA', 'the key is an alias from SCAN, which can only be read, or deleted with DEL')
  },
})
