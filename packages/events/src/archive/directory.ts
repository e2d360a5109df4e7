/**
 * Stores the archive in a directory, with one NDJSON file for each day. Several processes on one machine can share it
 * without locks.
 */
import { access, type FileHandle, open, readdir, readFile, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { tryParseJson } from '@sojourn/net'
import { appendLines, ignoreMissing, makeDirectory, NEWLINE, withFile } from '../sinks/json-lines.js'
import type { ArchiveEntry, ArchiveQuery, ArchiveStore, ErasureRecord } from './store.js'

const DAY_FILE = /^\d{4}-\d\d-\d\d\.ndjson$/
const dayFileOf = (time: Date | string): string => `${new Date(time).toISOString().slice(0, 10)}.ndjson`

/** Yields the lines that contain `text`, with their offsets. Searching the bytes avoids parsing most lines. */
const linesWith = async function* (file: FileHandle, text: string): AsyncGenerator<[line: Buffer, offset: number]> {
  const needle = Buffer.from(text)
  let unread = Buffer.alloc(0)
  let offset = 0
  for await (const chunk of file.createReadStream({ start: 0, autoClose: false })) {
    unread = Buffer.concat([unread, chunk])
    for (let end = unread.indexOf(NEWLINE); end >= 0; end = unread.indexOf(NEWLINE)) {
      const line = unread.subarray(0, end)
      if (line.includes(needle)) yield [line, offset]
      unread = unread.subarray(end + 1)
      offset += end + 1
    }
  }
  if (unread.includes(needle)) yield [unread, offset]
}

/** Parses a line. Returns undefined if it was erased or is incomplete. */
const parseEntry = (line: Buffer) => tryParseJson(line.toString()) as ArchiveEntry | undefined

const subjectField = (subject: string): string => `"subject":${JSON.stringify(subject)}`

const matches = (entry: ArchiveEntry, { subject, handle, since, until }: ArchiveQuery): boolean =>
  (subject === undefined || entry.subject === subject) &&
  (handle === undefined || entry.handle === handle) &&
  (since === undefined || new Date(entry.time) >= since) &&
  (until === undefined || new Date(entry.time) < until)

/** Returns the latest `limit` entries, without the duplicates that a retried batch leaves. */
const latestEntries = (entries: readonly ArchiveEntry[], limit: number): ArchiveEntry[] =>
  [...new Map(entries.map((entry) => [entry.id, entry])).values()]
    .sort((a, b) => Date.parse(b.time) - Date.parse(a.time))
    .slice(0, limit)

export class DirectoryStore implements ArchiveStore {
  readonly #directory: string
  /** A directory with one file for each erased subject, named after the subject's hash. */
  readonly #erasuresDirectory: string

  constructor(directory: string) {
    this.#directory = resolve(directory)
    this.#erasuresDirectory = join(this.#directory, 'erasures')
  }

  async create(): Promise<void> {
    await makeDirectory(this.#erasuresDirectory)
  }

  check(): Promise<void> {
    return access(this.#erasuresDirectory)
  }

  async insert(entries: readonly ArchiveEntry[]): Promise<void> {
    const files = entries.map(({ time }) => dayFileOf(time))
    for (const name of new Set(files))
      await appendLines(
        join(this.#directory, name),
        entries.filter((_, index) => files[index] === name),
      )
  }

  async find(query: ArchiveQuery): Promise<ArchiveEntry[]> {
    // The default "{" occurs in every entry, so a query without a subject or handle parses all lines.
    const { subject, handle = '{', since, until, limit } = query
    let found: ArchiveEntry[] = []
    for (const name of await this.#dayFilesLatestFirst()) {
      if (found.length === limit || (since && name < dayFileOf(since))) break
      if (until && name > dayFileOf(until)) continue
      await withFile(open(join(this.#directory, name), 'r'), async (file) => {
        for await (const [line] of linesWith(file, subject === undefined ? handle : subjectField(subject))) {
          const entry = parseEntry(line)
          // Trim whenever twice the limit has accumulated, to bound the memory.
          if (entry && matches(entry, query) && found.push(entry) > 2 * limit) found = latestEntries(found, limit)
        }
      }).catch(ignoreMissing)
      found = latestEntries(found, limit)
    }
    return found
  }

  /** Blanks lines in place, because rewriting the file would lose the lines that other processes append meanwhile. */
  async erase(subject: string): Promise<number> {
    const ids = new Set<string>()
    for (const name of await this.#dayFilesLatestFirst())
      await withFile(open(join(this.#directory, name), 'r+'), async (file) => {
        for await (const [line, offset] of linesWith(file, subjectField(subject))) {
          const entry = parseEntry(line)
          if (entry && entry.subject !== subject) continue
          await file.write(' '.repeat(line.length), offset)
          if (entry) ids.add(entry.id)
        }
        await file.datasync()
      }).catch(ignoreMissing)
    return ids.size
  }

  recordErasure({ hash, time }: ErasureRecord): Promise<void> {
    // The file is world-readable because the CLI may run as a different user than the server. The mode of the directory
    // keeps other users out.
    return appendLines(join(this.#erasuresDirectory, hash), [time], 0o644)
  }

  async findErasures(hashes: readonly string[]): Promise<ErasureRecord[]> {
    const readErasure = async (hash: string): Promise<ErasureRecord[]> => {
      const text = await readFile(join(this.#erasuresDirectory, hash), 'utf8').catch(ignoreMissing)
      const time = text?.split('\n').map(tryParseJson).findLast(Boolean)
      return time ? [{ hash, time: new Date(time as string) }] : []
    }
    return (await Promise.all(hashes.map(readErasure))).flat()
  }

  async prune(before: Date): Promise<boolean> {
    for (const name of await this.#dayFilesLatestFirst())
      if (name < dayFileOf(before)) await rm(join(this.#directory, name), { force: true })
    return false
  }

  async #dayFilesLatestFirst(): Promise<string[]> {
    return (await readdir(this.#directory))
      .filter((name) => DAY_FILE.test(name))
      .sort()
      .reverse()
  }
}
