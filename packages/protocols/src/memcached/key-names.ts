/**
 * Parses Memcached key names. A key may begin with `token=…@` to authenticate the connection, because some session
 * libraries cannot log in, but all of them can prefix their keys.
 */
import type { Caller } from '../dialogue.js'
import { copyString } from '../input.js'
import { type Key, keyOf } from '../keyspace/entry.js'
import type { ByteString } from '../keyspace/values.js'
import { BAD_FORMAT, refuse } from './items.js'

const MAX_KEY_BYTES = 250
const TOKEN_PREFIX = /^token=([^@]*)@/

/** Returns a function that strips the token prefix from a name, if any, and authenticates the caller with it. */
export const createTokenStripper = (caller: Caller): ((name: ByteString) => ByteString) => {
  let lastToken: ByteString | undefined
  return (name) => {
    const [prefix = '', token] = TOKEN_PREFIX.exec(name) ?? []
    if (token !== undefined && token !== lastToken) {
      lastToken = copyString(token)
      caller.authenticate(lastToken)
    }
    return name.slice(prefix.length)
  }
}

export const parseKey = (name: ByteString): Key =>
  name.length > MAX_KEY_BYTES ? refuse(BAD_FORMAT) : keyOf(0, copyString(name))
