/** Encodes replies and errors for Redis clients, in RESP2 or RESP3. */
import { messageOf, SojournError } from '@sojourn/core/internal'
import { toSingleLine } from '../dialogue.js'
import { type ByteString, bytesOf } from '../keyspace/values.js'

export type RespVersion = 2 | 3

/** A reply value. `printed` holds a reply that is already encoded. */
export type RespReply =
  | null
  | ByteString
  | number
  | bigint
  | readonly RespReply[]
  | ReadonlyMap<ByteString, RespReply>
  | { readonly printed: ByteString }

export const simpleString = (text: string) => ({ printed: `+${text}\r\n` })
export const OK = simpleString('OK')

export const encodeReply = (reply: RespReply, version: RespVersion): ByteString => {
  if (typeof reply === 'string') return `$${reply.length}\r\n${reply}\r\n`
  if (typeof reply !== 'object') return `:${reply}\r\n`
  if (reply === null) return version === 3 ? '_\r\n' : '$-1\r\n'
  if ('printed' in reply) return reply.printed
  const items = 'size' in reply ? [...reply].flat() : reply
  const header = 'size' in reply && version === 3 ? `%${reply.size}` : `*${items.length}`
  return `${header}\r\n${items.map((item) => encodeReply(item, version)).join('')}`
}

/** Fails the command with Redis's own error text, because some clients match it. */
export const refuse = (text: ByteString, kind = 'ERR'): never => {
  throw new SojournError('COMMAND_REFUSED', `${kind} ${text}`)
}

const errorText = (error: SojournError | undefined): ByteString => {
  switch (error?.code) {
    case undefined:
      return 'ERR internal error; see the log of the server'
    case 'COMMAND_REFUSED':
      return messageOf(error)
    case 'TOKEN_REFUSED':
      if (error.reason === 'padded') return `WRONGPASS ${messageOf(error)}`
      return error.reason === 'missing'
        ? 'NOAUTH Authentication required.'
        : 'WRONGPASS invalid username-password pair or user is disabled.'
    case 'SCOPE_REFUSED':
      return `NOPERM ${messageOf(error)}`
    case 'FRAME_INVALID':
      return `ERR Protocol error: ${messageOf(error)}`
    default:
      return bytesOf(`ERR ${error!.message}`)
  }
}

export const encodeError = (error: SojournError | undefined): ByteString => `-${toSingleLine(errorText(error))}\r\n`
