/**
 * The harness of the engine contract tests. It opens the *fixture* (an engine and an empty location) for one test, and
 * returns bytes as text so that assertions are readable.
 */
import { createHash } from 'node:crypto'
import { type ErrorCode, isSojournError, type RowWrite, type StorageEngine } from '@sojourn/core/internal'
import { type CompleteStorage, completeStorage } from '../../../../packages/store/src/engines/complete.js'
import { requireOrSkip } from './runner.js'

/** An engine and an empty location, new for each test. */
export interface EnginePlace {
  readonly engine: StorageEngine
  readonly location: string
  /** Removes the engine's data. */
  readonly remove?: () => Promise<void>
  /** Returns true if the engine's files contain the bytes. Without it, the tests of erasure are skipped. */
  readonly holds?: (bytes: Uint8Array) => Promise<boolean>
}

/** The open storage of one test, which can be reopened or taken over. */
export class EngineHarness {
  readonly #fixture: EnginePlace
  #storage: CompleteStorage

  private constructor(fixture: EnginePlace, storage: CompleteStorage) {
    this.#fixture = fixture
    this.#storage = storage
  }

  /** Runs a test with a new fixture, and cleans up afterwards. */
  static async with(
    newFixture: () => Promise<EnginePlace>,
    use: (harness: EngineHarness) => Promise<void>,
  ): Promise<void> {
    const fixture = await newFixture()
    try {
      const harness = new EngineHarness(fixture, await openAt(fixture))
      try {
        await use(harness)
      } finally {
        await harness.#storage.close()
      }
    } finally {
      await fixture.remove?.()
    }
  }

  /** Returns those of the texts that the engine's files contain. */
  async textsInFiles(...texts: readonly string[]): Promise<string[]> {
    const foundTexts: string[] = []
    for (const text of texts) if (await this.#fixture.holds?.(Buffer.from(text))) foundTexts.push(text)
    return foundTexts
  }

  /** Reports an erasure test as skipped if the fixture cannot search the files, because it then proved nothing. */
  skipUnlessFilesSearchable(): void {
    requireOrSkip(this.#fixture.holds, '`holds` of the place')
  }

  get journal() {
    return this.#storage.journal
  }

  get rows() {
    return this.#storage.rows
  }

  async reopen(): Promise<void> {
    await this.#storage.close()
    this.#storage = await this.openAnother()
  }

  openAnother(): Promise<CompleteStorage> {
    return openAt(this.#fixture)
  }

  /** Opens the location again while it is open, and returns the previous owner's storage. */
  async takeOver(): Promise<CompleteStorage> {
    const previousOwner = this.#storage
    this.#storage = await this.openAnother()
    return previousOwner
  }

  async append(...entries: readonly Uint8Array[]): Promise<void> {
    for (const entry of entries) await this.journal.append(this.journal.head, entry)
  }

  /** Returns the entries after a number, formatted by {@link formatBytes}. */
  async entries(after: number): Promise<[number: number, bytes: string][]> {
    const entries: [number, string][] = []
    for await (const chunk of this.journal.read(after))
      for (const { number, bytes } of chunk) entries.push([number, formatBytes(bytes)])
    return entries
  }

  put(key: string | Uint8Array, value: string | Uint8Array, sync = false): Promise<void> {
    return this.rows.write([put(key, value)], sync)
  }

  /** Returns a value, formatted by {@link formatBytes}. */
  async get(key: string | Uint8Array): Promise<string> {
    return formatBytes(await this.rows.get(Buffer.from(key)))
  }

  /** Returns all rows, formatted by {@link formatBytes}. */
  async allRows(): Promise<[key: string, value: string][]> {
    const rows: [string, string][] = []
    for await (const chunk of this.rows.scan())
      for (const [key, value] of chunk) rows.push([formatBytes(key), formatBytes(value)])
    return rows
  }
}

const openAt = async ({ engine, location }: EnginePlace): Promise<CompleteStorage> =>
  completeStorage(await engine.open(location))

/** Formats bytes as short text, for comparisons and test output. */
export const formatBytes = (bytes: Uint8Array | string | undefined): string => {
  if (bytes === undefined) return 'none'
  if (bytes.length > 32) return `${bytes.length} bytes, ${createHash('sha256').update(bytes).digest('hex')}`
  return `<${Buffer.from(bytes).toString('hex')}>`
}
export const NO_VALUE = formatBytes(undefined)

export const put = (key: string | Uint8Array, value: string | Uint8Array): RowWrite => ({
  type: 'put',
  key: Buffer.from(key),
  value: Buffer.from(value),
})
export const del = (key: string): RowWrite => ({ type: 'del', key: Buffer.from(key) })

/** A size that every engine must accept for entries and values. */
export const LARGE_BYTES = 1024 * 1024
export const hasCode = (code: ErrorCode) => (error: unknown) => isSojournError(error, code)

/** Returns `length` bytes that differ for each `salt`. */
export const sampleBytes = (length: number, salt: number): Buffer =>
  Buffer.alloc(
    length,
    Uint8Array.from({ length: 256 }, (_, index) => (index * 7 + salt) & 0xff),
  )

export const ENTRIES = [
  sampleBytes(300, 1),
  Buffer.alloc(0),
  sampleBytes(LARGE_BYTES, 2),
  Buffer.of(0),
  sampleBytes(256, 3),
]
export const NUMBERED_ENTRIES = ENTRIES.map((bytes, index): [number, string] => [index + 1, formatBytes(bytes)])

export type Cases = { readonly [title: string]: (harness: EngineHarness) => Promise<void> }
