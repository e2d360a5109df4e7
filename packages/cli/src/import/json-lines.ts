/**
 * The import source for JSON Lines files, with one session per line, to which any store can be exported. It accepts
 * gzip, and the field names of common session stores.
 */
import { open } from 'node:fs/promises'
import { pipeline, Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { formatSetting, isPlainObject, SojournError, tryOrUndefined } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import { STANDARD_INPUT } from '../flags/flags.js'
import { rethrowIoError } from '../terminal/counted.js'
import type { ForeignSession, ImportSource } from './source.js'

/** The accepted names of each field, as stores and export tools write them. Case and underscores do not count. */
const FIELD_NAMES = {
  /** The first that a line has counts. Beside `sid`, `id` is only the key of the row, as in Prisma's store. */
  id: ['sid', 'sessionid', 'id', '_id'],
  data: ['data', 'sess', 'session', 'sessiondata', 'json'],
  expiresAt: [
    ...['expiresat', 'expires', 'expire', 'expired', 'expiredat', 'expireat', 'expiredate', 'expireson'],
    ...['expiry', 'expirydate', 'expirytime', 'expiration', 'expirationdate', 'expirationtime', 'validuntil'],
  ],
  /** Set for a row that a logout has only marked as deleted, as in connect-typeorm. */
  endedAt: ['destroyedat', 'deletedat', 'revokedat', 'endedat', 'invalidatedat', 'loggedoutat'],
} as const
const KNOWN_NAMES: readonly string[] = Object.values(FIELD_NAMES).flat()

const MAX_LINE_CHARS = 16 * 1024 * 1024
/** The first byte of a gzip file, which no text begins with. */
const GZIP_FIRST_BYTE = 0x1f

export interface IdOptions {
  /** The start of a key that is not part of the session's id, such as `sess:` in an export of connect-redis. */
  readonly prefix: string
  /** Called once, if an id seems to have another prefix. */
  readonly notice: (text: string) => void
}

export const openJsonLines = async (
  file: string,
  input: AsyncIterable<Uint8Array>,
  ids: IdOptions,
): Promise<ImportSource> => {
  if (file === STANDARD_INPUT)
    return { sessions: withoutPrefix(readSessions(input, 'standard input'), ids), close: async () => {} }
  // Open the file now, because the command may switch to another user later.
  const handle = await open(file).catch(rethrowIoError(`${file} cannot be read`))
  const sessions = withoutPrefix(readSessions(handle.createReadStream({ autoClose: false }), file), ids)
  return { sessions, close: () => handle.close() }
}

/** Removes the prefix from the ids that have it. No cookie contains it, so such an id would open nothing. */
const withoutPrefix = async function* (
  sessions: AsyncIterable<ForeignSession>,
  { prefix, notice }: IdOptions,
): AsyncGenerator<ForeignSession> {
  // An empty prefix says that the ids are right as they are.
  let mayNotice = prefix !== ''
  for await (const session of sessions) {
    const { id: key, position } = session
    const id = typeof key === 'string' && key.startsWith(prefix) ? key.slice(prefix.length) : key
    if (mayNotice && typeof id === 'string' && id.includes(':')) {
      mayNotice = false
      notice(
        `The id in ${position} contains a colon. If it begins with a prefix of the previous store, no cookie opens it: import again with that prefix as --prefix`,
      )
    }
    yield { ...session, id }
  }
}

const readSessions = async function* (bytes: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<ForeignSession> {
  let lineNumber = 0
  try {
    for await (const line of splitLines(gunzipIfNeeded(bytes), name)) {
      lineNumber++
      if (line.trim() !== '') yield parseLine(line, `line ${lineNumber}`)
    }
  } catch (error) {
    rethrowIoError(`${name} cannot be read after line ${lineNumber}`)(error as Error)
  }
}

const gunzipIfNeeded = async function* (bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const chunks = bytes[Symbol.asyncIterator]()
  const first = await chunks.next()
  if (first.done) return
  const all = async function* () {
    yield first.value
    yield* { [Symbol.asyncIterator]: () => chunks }
  }
  // The callback can ignore errors, because the reader of the stream gets them too.
  yield* first.value[0] === GZIP_FIRST_BYTE ? pipeline(Readable.from(all()), createGunzip(), () => {}) : all()
}

/** Decodes and splits lines. The decoder drops a byte order mark. @throws INVALID_DATA */
const splitLines = async function* (bytes: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<string> {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  const decode = (chunk?: Uint8Array): string => {
    const text = tryOrUndefined(() => decoder.decode(chunk, { stream: chunk !== undefined }))
    if (text === undefined) throw new SojournError('INVALID_DATA', `${name} is not UTF-8 text. Save it as UTF-8`)
    return text
  }
  let partialLine = ''
  /** True if the last chunk ended in CR, so that an LF at the start of the next belongs to the same line break. */
  let endedWithCr = false
  for await (const chunk of bytes) {
    const text = decode(chunk)
    const lines = (endedWithCr ? text.replace(/^\n/, '') : text).split(/\r\n?|\n/)
    endedWithCr = text.endsWith('\r')
    lines[0] = partialLine + lines[0]
    partialLine = lines.pop()!
    yield* lines
    if (partialLine.length > MAX_LINE_CHARS)
      throw new SojournError('INVALID_DATA', `the next line has more than ${MAX_LINE_CHARS} characters`)
  }
  yield partialLine + decode()
}

const parseLine = (line: string, position: string): ForeignSession => {
  const value = tryParseJson(line)
  if (!isPlainObject(value))
    return { id: undefined, data: undefined, expiresAt: undefined, position, fault: explainInvalidLine(line) }
  const fields = new Map(Object.entries(value).map(([name, field]) => [plainName(name), field]))
  const [id, data, expiresAt, endedAt] = Object.values(FIELD_NAMES).map((names) => {
    const values = names.map((name) => fields.get(name))
    return values.find((field) => field !== undefined && field !== null) ?? values.find((field) => field === null)
  })
  // A field that is ignored may be the expiry, and the import would then revive a session that expired long ago.
  const mayHideExpiry = id !== undefined && data !== undefined && expiresAt === undefined
  const unknownName = mayHideExpiry && Object.keys(value).find((name) => !KNOWN_NAMES.includes(plainName(name)))
  const fault = unknownName
    ? `it has no expiresAt, and the unknown field ${formatSetting(unknownName)}. Rename the expiry, or add "expiresAt":null`
    : undefined
  return { id, data, expiresAt: endedAt ? 0 : expiresAt, position, fault }
}

const plainName = (name: string): string => name.toLowerCase().replace(/(?!^)_/g, '')

/** Explains why a line is invalid. The parser's own message is not used, because it quotes the line. */
const explainInvalidLine = (line: string): string =>
  line.trimStart().startsWith('[')
    ? "it begins an array; give one JSON object a line, as jq -c '.[]' writes them"
    : 'it is not a complete JSON object; give one a line, with nothing after it'
