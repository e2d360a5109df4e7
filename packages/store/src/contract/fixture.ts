/**
 * The fixture of the engine contract tests. `Bench` opens storage for one test, and returns bytes as text so that
 * assertions are readable.
 */
import { createHash } from 'node:crypto'
import type { ErrorCode, RowWrite, StorageEngine } from '@sojourn/core/internal'
import { isSojournError } from '@sojourn/core/internal'
import { type CompleteStorage, completeStorage } from '../engines/complete.js'
import { needs } from './runner.js'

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
export class Bench {
  readonly #fixture: EnginePlace
  #storage: CompleteStorage

  private constructor(fixture: EnginePlace, storage: CompleteStorage) {
    this.#fixture = fixture
    this.#storage = storage
  }

  static async with(newFixture: () => Promise<EnginePlace>, use: (bench: Bench) => Promise<void>): Promise<void> {
    const fixture = await newFixture()
    try {
      const bench = new Bench(fixture, await openAt(fixture))
      try {
        await use(bench)
      } finally {
        await bench.#storage.close()
      }
    } finally {
      await fixture.remove?.()
    }
  }

  /** Returns those of the texts that the engine's files contain. */
  async held(...texts: readonly string[]): Promise<string[]> {
    const out: string[] = []
    for (const text of texts) if (await this.#fixture.holds?.(Buffer.from(text))) out.push(text)
    return out
  }

  /** Reports an erasure test as skipped if the fixture cannot search the files, because it then proved nothing. */
  skipUnlessErasureShows(): void {
    needs(this.#fixture.holds, '`holds` of the place')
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
    const former = this.#storage
    this.#storage = await this.openAnother()
    return former
  }

  async append(...entries: readonly Uint8Array[]): Promise<void> {
    for (const entry of entries) await this.journal.append(this.journal.head, entry)
  }

  /** Returns the entries after a number, formatted by {@link shown}. */
  async entries(after: number): Promise<[number: number, bytes: string][]> {
    const out: [number, string][] = []
    for await (const chunk of this.journal.read(after))
      for (const { number, bytes } of chunk) out.push([number, shown(bytes)])
    return out
  }

  put(key: string | Uint8Array, value: string | Uint8Array, sync = false): Promise<void> {
    return this.rows.write([put(key, value)], sync)
  }

  /** Returns a value, formatted by {@link shown}. */
  async get(key: string | Uint8Array): Promise<string> {
    return shown(await this.rows.get(Buffer.from(key)))
  }

  /** Returns all rows, formatted by {@link shown}. */
  async all(): Promise<[key: string, value: string][]> {
    const out: [string, string][] = []
    for await (const chunk of this.rows.scan()) for (const [key, value] of chunk) out.push([shown(key), shown(value)])
    return out
  }
}

const openAt = async ({ engine, location }: EnginePlace): Promise<CompleteStorage> =>
  completeStorage(await engine.open(location))

/** Formats bytes as short text, for comparisons and test output. */
export const shown = (bytes: Uint8Array | string | undefined): string => {
  if (bytes === undefined) return 'none'
  if (bytes.length > 32) return `${bytes.length} bytes, ${createHash('sha256').update(bytes).digest('hex')}`
  return `<${Buffer.from(bytes).toString('hex')}>`
}
export const NONE = shown(undefined)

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
export const bytesOf = (length: number, salt: number): Buffer =>
  Buffer.alloc(
    length,
    Uint8Array.from({ length: 256 }, (_, index) => (index * 7 + salt) & 0xff),
  )

export const ENTRIES = [bytesOf(300, 1), Buffer.alloc(0), bytesOf(LARGE_BYTES, 2), Buffer.of(0), bytesOf(256, 3)]
export const NUMBERED = ENTRIES.map((bytes, index): [number, string] => [index + 1, shown(bytes)])

export type Cases = { readonly [title: string]: (bench: Bench) => Promise<void> }
