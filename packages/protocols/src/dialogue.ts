/** The contract between a connection and the protocol that it speaks. */
import { type MaybePromise, SojournError } from '@sojourn/core/internal'
import type { TokenScope } from '@sojourn/region/clients'
import type { Input } from './input.js'
import type { Key } from './keyspace/entry.js'
import type { Keys } from './keyspace/keys.js'
import type { Bytes } from './keyspace/values.js'
import type { ProtocolLimits } from './options.js'

/** The memory of an argument or a part of a reply, in addition to its bytes. */
export const PART_BYTES = 32

export interface Request {
  /** A label for metrics, from a fixed list. */
  readonly name: string
  readonly bytes: number
  readonly keys: readonly Key[]
  /** Runs after all earlier requests of the connection, and before all later ones. */
  readonly isBarrier: boolean
  run(): MaybePromise<Bytes>
}

/** A connection, as its protocol sees it. */
export interface Caller {
  readonly id: number
  readonly keys: Keys
  readonly limits: ProtocolLimits
  /** The limit for the next command, which is low before authentication. */
  readonly maxCommandBytes: number
  readonly isAuthenticated: boolean
  /** `accepted` connections and `commands` are totals. */
  readonly server: { readonly [figure in 'connections' | 'accepted' | 'commands' | 'uptimeSeconds']: number }
  /** @throws TOKEN_REFUSED, OVERLOADED */
  authenticate(token: Bytes): void
  /** @throws TOKEN_REFUSED, SCOPE_REFUSED */
  need(scope: TokenScope): void
  /** Reports an error to the server, and returns its reply. */
  failed(error: unknown): Bytes
  /** Closes the connection after the pending replies. */
  quit(): void
}

export interface Dialogue {
  /** True if a part of a command has been taken from the input. */
  readonly isPartial: boolean
  /** The memory of that part, and of an open transaction. */
  readonly heldBytes: number
  /** Takes the next command, if it is complete. @throws if the input is invalid, which closes the connection */
  next(input: Input): Request | undefined
  /** The reply for an error; undefined stands for a bug. */
  printError(error: SojournError | undefined): Bytes
}

/** A request whose reply is already known. */
export const answered = (name: string, reply: Bytes): Request => ({
  name,
  bytes: 0,
  keys: [],
  isBarrier: false,
  run: () => reply,
})

/** Keeps the text of a client within one line of a reply. */
export const oneLine = (text: Bytes): Bytes => text.replace(/[\r\n]/g, ' ')

/** A web page can make a browser send commands to a local port, in the body of a request. @throws FRAME_INVALID */
export const refuseHttp = (line: Bytes): void => {
  if (/^[A-Z]+ \S+ HTTP\/\d/.test(line)) throw new SojournError('FRAME_INVALID', 'this port does not speak HTTP')
}

/** @throws FRAME_TOO_LARGE */
export const checkCommandSize = (bytes: number, { maxCommandBytes: limit, isAuthenticated }: Caller): void => {
  if (bytes <= limit) return
  const why = isAuthenticated ? '(limits.maxCommandBytes)' : 'before authentication'
  throw new SojournError('FRAME_TOO_LARGE', `a command of more than ${limit} bytes ${why}`, { limit })
}

/** Returns a function that counts the parts of a reply, and throws FRAME_TOO_LARGE beyond the limit. */
export const replyMeter = ({ limits: { maxReplyBytes: limit } }: Caller) => {
  let bytes = 0
  return <T extends Bytes | null>(part: T): T => {
    bytes += PART_BYTES + (part?.length ?? 0)
    if (bytes <= limit) return part
    throw new SojournError('FRAME_TOO_LARGE', `a reply of more than ${limit} bytes (limits.maxReplyBytes)`, { limit })
  }
}

/** Maps one item after the other, because a command may name a key twice. */
export const mapSerially = async <T, R>(
  items: readonly T[],
  each: (item: T, index: number) => MaybePromise<R>,
): Promise<R[]> => {
  const results: R[] = []
  for (const item of items) results.push(await each(item, results.length))
  return results
}
