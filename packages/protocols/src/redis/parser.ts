/** An incremental parser for Redis commands: RESP arrays of bulk strings, and inline commands as people type them. */
import { SojournError } from '@sojourn/core/internal'
import { type Caller, checkCommandSize, PART_OVERHEAD_BYTES, refuseHttp } from '../dialogue.js'
import { copyString, type Input } from '../input.js'
import type { ByteString } from '../keyspace/values.js'

const MAX_INLINE_BYTES = 64 * 1024
const MAX_HEADER_BYTES = 32
const TLS_HANDSHAKE = 0x16
/** One word of an inline command: in double quotes, in single quotes, or bare. */
const WORD = /[ \t]*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^ \t"']+))(?:[ \t]+|$)/gsy
const ESCAPES: { readonly [letter: string]: string } = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' }

const throwInvalid = (message: string): never => {
  throw new SojournError('FRAME_INVALID', message)
}

const unescapeQuoted = (quoted: ByteString): ByteString =>
  quoted.replace(/\\(?:x([\da-fA-F]{2})|(.))/gs, (_, hex: string | undefined, letter: string) =>
    hex ? String.fromCharCode(Number.parseInt(hex, 16)) : (ESCAPES[letter] ?? letter),
  )

const splitInlineCommand = (line: ByteString): ByteString[] => {
  refuseHttp(line)
  const words = [...line.matchAll(WORD)]
  const parsedChars = words.reduce((sum, [all]) => sum + all.length, 0)
  if (line.slice(parsedChars).trim() !== '') throwInvalid('unbalanced quotes in request')
  return words.map(([, double, single, bare]) =>
    copyString(bare ?? single?.replaceAll("\\'", "'") ?? unescapeQuoted(double!)),
  )
}

/** Parses the number after a header's type character. Returns NaN if it is missing or malformed. */
const parseLength = (header: ByteString): number => {
  let length = header.length > 1 ? 0 : Number.NaN
  for (let index = 1; index < header.length; index++) {
    const digit = header.charCodeAt(index) - 48
    length = digit >= 0 && digit <= 9 ? length * 10 + digit : Number.NaN
  }
  return length
}

export class Parser {
  readonly #caller: Caller
  #args: ByteString[] = []
  #missingArgs = 0
  /** The length of the next argument, once its header has been read. */
  #nextArgLength: number | undefined
  #bytes = 0

  constructor(caller: Caller) {
    this.#caller = caller
  }

  get isPartial(): boolean {
    return this.#missingArgs > 0
  }

  /** The size of the current command so far, or of the last complete one. */
  get bytes(): number {
    return this.#bytes
  }

  /** Returns the words of the next command, once it is complete. @throws FRAME_INVALID, FRAME_TOO_LARGE */
  next(input: Input): ByteString[] | undefined {
    while (this.#missingArgs === 0) {
      if (input.firstByte === TLS_HANDSHAKE) throwInvalid('the client uses TLS, but redis.tls.certFile is not set')
      const line = input.readLine(Math.min(MAX_INLINE_BYTES, this.#caller.maxCommandBytes))
      if (line === undefined) return undefined
      if (line[0] === '*') this.#startArray(line)
      else {
        const words = splitInlineCommand(line)
        this.#bytes = line.length + words.length * PART_OVERHEAD_BYTES
        if (words.length > 0) return words
      }
    }
    for (; this.#missingArgs > 0; this.#missingArgs--) {
      this.#nextArgLength ??= this.#readArgLength(input)
      const arg = this.#nextArgLength === undefined ? undefined : input.readBlock(this.#nextArgLength)
      if (arg === undefined) return undefined
      this.#args.push(arg)
      this.#bytes += PART_OVERHEAD_BYTES + arg.length
      this.#nextArgLength = undefined
    }
    const args = this.#args
    this.#args = []
    return args
  }

  #startArray(header: ByteString): void {
    const count = header === '*-1' ? 0 : parseLength(header)
    if (Number.isNaN(count)) throwInvalid('invalid multibulk length')
    checkCommandSize(count * PART_OVERHEAD_BYTES, this.#caller)
    this.#missingArgs = count
    this.#bytes = 0
  }

  #readArgLength(input: Input): number | undefined {
    const header = input.readLine(MAX_HEADER_BYTES)
    if (header === undefined) return undefined
    const length = header[0] === '$' ? parseLength(header) : throwInvalid("expected '$'")
    if (Number.isNaN(length)) throwInvalid('invalid bulk length')
    checkCommandSize(this.#bytes + PART_OVERHEAD_BYTES + length, this.#caller)
    return length
  }
}
