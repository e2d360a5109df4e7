/** Sessions in a file with one JSON object a line, which any database can write. */
import { open } from 'node:fs/promises'
import { pipeline, Readable } from 'node:stream'
import { TextDecoder } from 'node:util'
import { createGunzip } from 'node:zlib'
import { isPlainObject, SojournError } from '@sojourn/core/internal'
import { encodingOf, jsonIn } from '@sojourn/net'
import { STANDARD_INPUT } from '../flags/flags.js'
import { failed } from '../terminal/counted.js'
import type { Foreign, ImportSource } from './source.js'

/** Fields by the names that stores and exports give them. */
const NAMES = {
  id: ['id', 'sid', '_id', 'session_id'],
  data: ['data', 'sess', 'session'],
  expiresAt: ['expiresAt', 'expires', 'expire', 'expires_at'],
} as const

const MAX_LINE_CHARS = 16 * 1024 * 1024
/** The first byte of a gzip file, which no text begins with. */
const GZIP = 0x1f

export const openJsonLines = async (file: string, input: AsyncIterable<Uint8Array>): Promise<ImportSource> => {
  if (file === STANDARD_INPUT) return { sessions: read(input, 'standard input'), close: async () => {} }
  // Opened now, because the command may act as another user later.
  const opened = await open(file).catch(failed(`${file} cannot be read`))
  return { sessions: read(opened.createReadStream({ autoClose: false }), file), close: () => opened.close() }
}

const read = async function* (bytes: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<Foreign> {
  let number = 0
  try {
    for await (const line of linesOf(unzipped(bytes))) {
      number++
      if (line.trim() !== '') yield foreignIn(line, `line ${number}`)
    }
  } catch (error) {
    failed(`${name} cannot be read after line ${number}`)(error as Error)
  }
}

const unzipped = async function* (bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const chunks = bytes[Symbol.asyncIterator]()
  const first = await chunks.next()
  if (first.done) return
  const all = async function* () {
    yield first.value
    yield* { [Symbol.asyncIterator]: () => chunks }
  }
  // The last function would get an error that the reader of the stream gets as well.
  yield* first.value[0] === GZIP ? pipeline(Readable.from(all()), createGunzip(), () => {}) : all()
}

/** Lines without their ends. The decoder drops a byte-order mark, and refuses bytes that it would have to replace. */
const linesOf = async function* (bytes: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let decoder: TextDecoder | undefined
  let rest = ''
  let isAfterReturn = false
  for await (const chunk of bytes) {
    decoder ??= new TextDecoder(encodingOf(chunk), { fatal: true })
    const text = decoder.decode(chunk, { stream: true })
    const lines = (isAfterReturn ? text.replace(/^\n/, '') : text).split(/\r\n?|\n/)
    isAfterReturn = text.endsWith('\r')
    lines[0] = rest + lines[0]
    rest = lines.pop()!
    yield* lines
    if (rest.length > MAX_LINE_CHARS)
      throw new SojournError('INVALID_DATA', `the next line has more than ${MAX_LINE_CHARS} characters`)
  }
  yield rest + (decoder?.decode() ?? '')
}

const foreignIn = (line: string, place: string): Foreign => {
  const value = jsonIn(line)
  const fields = isPlainObject(value) ? value : {}
  const find = (names: readonly string[]) => fields[names.find((name) => fields[name] !== undefined) ?? '']
  const fault = fields === value ? undefined : faultOf(line)
  return { id: find(NAMES.id), data: find(NAMES.data), expiresAt: find(NAMES.expiresAt), position: place, fault }
}

/** Without the parser's message, which quotes the line. */
const faultOf = (line: string): string =>
  line.trimStart().startsWith('[')
    ? "it begins an array; give one JSON object a line, as jq -c '.[]' writes them"
    : 'it is not a complete JSON object; give one a line, with nothing after it'
