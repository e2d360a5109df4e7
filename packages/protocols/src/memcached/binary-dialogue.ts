/**
 * Parses the packets of Memcached's binary protocol into requests, and encodes their responses. The commands themselves
 * are in `binary.ts`.
 */
import { messageOf, SojournError } from '@sojourn/core/internal'
import { type Caller, checkCommandSize, type Dialogue, type Request, requestWithReply } from '../dialogue.js'
import type { Input } from '../input.js'
import { type ByteString, bytesOf } from '../keyspace/values.js'
import { type BinaryOperation, FAILURES, OPERATIONS, type Packet, type Response } from './binary.js'
import { createTokenStripper, parseKey } from './items.js'

export const REQUEST_MAGIC = 0x80
const RESPONSE_MAGIC = 0x81
const HEADER_BYTES = 24

interface Header {
  readonly opcode: number
  readonly keyBytes: number
  readonly extraBytes: number
  readonly bodyBytes: number
  /** Echoed in the response, so that the client can match it to its request. */
  readonly opaque: number
  readonly cas: bigint
}

/** The part of a packet's body that precedes the value: the extras and the key. */
interface BodyPrefix extends Pick<Packet, 'extras' | 'name'> {
  /** The key without its `token=…@` prefix, if the operation takes a key. */
  readonly bareName: ByteString | undefined
}

/** @throws FRAME_INVALID */
const parseHeader = (bytes: Buffer): Header => {
  const keyBytes = bytes.readUInt16BE(2)
  const extraBytes = bytes[4]!
  const bodyBytes = bytes.readUInt32BE(8)
  if (bytes[0] !== REQUEST_MAGIC) throw new SojournError('FRAME_INVALID', 'a packet does not begin with 0x80')
  if (keyBytes + extraBytes > bodyBytes) throw new SojournError('FRAME_INVALID', 'a packet is shorter than its key')
  return {
    opcode: bytes[1]!,
    keyBytes,
    extraBytes,
    bodyBytes,
    opaque: bytes.readUInt32BE(12),
    cas: bytes.readBigUInt64BE(16),
  }
}

const encodeResponse = (request: Pick<Header, 'opcode' | 'opaque'>, response: Response): ByteString => {
  const { status = 0, extras = '', name = '', value = '', cas = 0n } = response
  const header = Buffer.alloc(HEADER_BYTES)
  header[0] = RESPONSE_MAGIC
  header[1] = request.opcode
  header.writeUInt16BE(name.length, 2)
  header[4] = extras.length
  header.writeUInt16BE(status, 6)
  header.writeUInt32BE(extras.length + name.length + value.length, 8)
  header.writeUInt32BE(request.opaque, 12)
  header.writeBigUInt64BE(cas, 16)
  return header.toString('latin1') + extras + name + value
}

const STATUS_BY_CODE: { readonly [code: string]: Response } = {
  TOKEN_REFUSED: FAILURES.AUTH,
  SCOPE_REFUSED: FAILURES.AUTH,
  SESSION_TOO_LARGE: FAILURES.TOO_LARGE,
  FRAME_TOO_LARGE: FAILURES.TOO_LARGE,
  COMMAND_REFUSED: FAILURES.INVALID,
  FRAME_INVALID: FAILURES.INVALID,
  INVALID_DATA: FAILURES.INVALID,
}

const responseForError = (error: SojournError | undefined): Response => {
  if (error === undefined) return FAILURES.INTERNAL
  const value = bytesOf(error.code === 'COMMAND_REFUSED' ? messageOf(error) : error.message)
  return { ...(STATUS_BY_CODE[error.code] ?? FAILURES.INTERNAL), value }
}

/** Checks that the packet has exactly those of extras, key and value that its operation takes. */
const isWellFormed = ({ extraBytes, name, hasValue }: BinaryOperation, header: Header): boolean =>
  extraBytes.includes(header.extraBytes) &&
  (name === 'any' || header.keyBytes > 0 === (name === 'key')) &&
  (hasValue || header.bodyBytes === header.extraBytes + header.keyBytes)

export class BinaryDialogue implements Dialogue {
  readonly #caller: Caller
  readonly #stripToken: (name: ByteString) => ByteString
  /** The header of the packet whose body has not fully arrived. */
  #header: Header | undefined
  #bodyPrefix: BodyPrefix | undefined
  /** The request that the next error response refers to. */
  #errorTarget = { opcode: 0, opaque: 0 }

  constructor(caller: Caller) {
    this.#caller = caller
    this.#stripToken = createTokenStripper(caller)
  }

  get isPartial(): boolean {
    return this.#header !== undefined
  }

  get heldBytes(): number {
    return this.#bodyPrefix?.name.length ?? 0
  }

  formatError(error: SojournError | undefined): ByteString {
    return encodeResponse(this.#errorTarget, responseForError(error))
  }

  next(input: Input): Request | undefined {
    if (this.#header === undefined) {
      const bytes = input.readBytes(HEADER_BYTES)
      if (bytes === undefined) return undefined
      this.#header = this.#errorTarget = parseHeader(Buffer.from(bytes, 'latin1'))
      checkCommandSize(HEADER_BYTES + this.#header.extraBytes + this.#header.keyBytes, this.#caller)
    }
    const header = this.#header
    this.#bodyPrefix ??= this.#readBodyPrefix(header, input)
    const prefix = this.#bodyPrefix
    const value = prefix && input.readBytes(header.bodyBytes - header.extraBytes - header.keyBytes)
    if (prefix === undefined || value === undefined) return undefined
    this.#header = this.#bodyPrefix = undefined
    const operation = OPERATIONS.get(header.opcode)
    if (operation === undefined) return requestWithReply('unknown', encodeResponse(header, FAILURES.UNKNOWN))
    if (!isWellFormed(operation, header))
      return requestWithReply(operation.label, encodeResponse(header, FAILURES.INVALID))
    try {
      return this.#createRequest(header, operation, prefix, value)
    } catch (error) {
      return requestWithReply(operation.label, this.#errorResponse(header, error))
    }
  }

  /** Reads the key first, as a token in it raises the size limit. @throws TOKEN_REFUSED, FRAME_TOO_LARGE */
  #readBodyPrefix({ opcode, extraBytes, keyBytes, bodyBytes }: Header, input: Input): BodyPrefix | undefined {
    if (input.length < extraBytes + keyBytes) return undefined
    const extras = Buffer.from(input.readBytes(extraBytes)!, 'latin1')
    const name = input.readBytes(keyBytes)!
    const bareName = OPERATIONS.get(opcode)?.name === 'key' ? this.#stripToken(name) : undefined
    checkCommandSize(HEADER_BYTES + bodyBytes, this.#caller)
    return { extras, name, bareName }
  }

  #createRequest(
    header: Header,
    operation: BinaryOperation,
    { extras, name, bareName }: BodyPrefix,
    value: ByteString,
  ): Request {
    const { label, scope, quietStatus } = operation
    const caller = this.#caller
    if (scope) caller.requireScope(scope)
    const keys = bareName === undefined ? [] : [parseKey(bareName)]
    const run = async () => {
      try {
        const responses = await operation.run({
          ...{ extras, name, value },
          cas: header.cas || undefined,
          key: keys[0]!,
          keys: caller.keys,
          caller,
        })
        return [responses]
          .flat()
          .map((response) => ((response.status ?? 0) === quietStatus ? '' : encodeResponse(header, response)))
          .join('')
      } catch (error) {
        return this.#errorResponse(header, error)
      }
    }
    const bytes = HEADER_BYTES + header.bodyBytes
    return { name: label, bytes, keys, isBarrier: keys.length === 0, isRead: scope === 'read', run }
  }

  #errorResponse(header: Header, error: unknown): ByteString {
    this.#errorTarget = header
    return this.#caller.reportError(error)
  }
}
