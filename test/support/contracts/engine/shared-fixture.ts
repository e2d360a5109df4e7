/** The harness of the contract tests for *shared engines*. It simulates several processes that use one database. */
import assert from 'node:assert/strict'
import type { ErrorCode, SharedEngine, Storage } from '@sojourn/core/internal'
import { systemClock, systemPause, systemRandom } from '@sojourn/core/internal'
import { formatBytes } from './fixture.js'
import { requireOrSkip } from './runner.js'

/** The network between the processes and the database. */
export interface TestNetwork {
  /** Breaks all connections, and refuses new ones. */
  cut(): void
  /** Stops delivering data, without closing any connection. */
  stall(): void
  /** Delivers requests, but no answers. */
  loseAnswers(): void
  /** Delays everything by some milliseconds. */
  delay(): void
  /** Ends all faults. Connections that lost data are reset. */
  heal(): void
}

/** A shared engine and an empty location, new for each test. Cases that need a missing part are skipped. */
export interface SharedPlace {
  readonly engine: SharedEngine
  readonly location: string
  /** Removes the engine's data. */
  readonly remove?: () => Promise<void>
  /** The same engine with a short timeout for its calls. */
  readonly impatient?: SharedEngine
  readonly network?: TestNetwork
  /** The same location, reached without going through `network`. */
  readonly direct?: string
  /** Runs `writes`, and then rolls the database back to its previous state. Connections break. */
  readonly forget?: (writes: () => Promise<void>) => Promise<void>
  /** Stops the primary server. Another one, which has all confirmed writes, takes over. */
  readonly failOver?: () => Promise<void>
  /** Locations that cannot be opened, each with its error code, a pattern for its message, and secrets to omit. */
  readonly refused?: readonly RefusedLocation[]
}

export interface RefusedLocation {
  readonly location: string
  readonly code: ErrorCode
  /** A pattern that the error's message must match. */
  readonly says: RegExp
  /** Secrets that the error must not contain. */
  readonly hides: readonly string[]
}

export interface ProcessOptions {
  readonly region?: string
  readonly shards?: number | undefined
  readonly leaseMs?: number
  readonly location?: string
  readonly engine?: SharedEngine
}

const REGION = 'eu'
/** Long enough for every test, also on a busy machine. */
const LONG_LEASE_MS = 600_000
/** The time after which a retry loop fails instead of hanging. */
const DEADLINE_MS = 120_000

export class SharedHarness {
  readonly fixture: SharedPlace
  readonly #toClose: { close(): Promise<void> }[] = []

  private constructor(fixture: SharedPlace) {
    this.fixture = fixture
  }

  static async with(
    newFixture: () => Promise<SharedPlace>,
    use: (harness: SharedHarness) => Promise<void>,
  ): Promise<void> {
    const harness = new SharedHarness(await newFixture())
    try {
      await use(harness)
    } finally {
      harness.fixture.network?.heal()
      // Close in reverse order: shards first, then the processes that opened them.
      for (const resource of harness.#toClose.reverse()) await resource.close()
      await harness.fixture.remove?.()
    }
  }

  /** Returns an optional part of the fixture, or skips the case if it is missing. */
  requirePart<Name extends keyof SharedPlace>(name: Name): NonNullable<SharedPlace[Name]> {
    return requireOrSkip(this.fixture[name], `\`${name}\` of the place`)!
  }

  /** Connects another process of the region. */
  async startProcess({ leaseMs = LONG_LEASE_MS, region = REGION, ...overrides }: ProcessOptions = {}) {
    const { engine, location } = { ...this.fixture, ...overrides }
    const id = Buffer.from(systemRandom.bytes(8)).toString('hex')
    const member = { id, address: `ws://${id}.example:7400` }
    const ports = { clock: systemClock, random: systemRandom }
    const options = { region, member, leaseMs, shards: overrides.shards, ...ports }
    const storage = await engine.connect(location, options)
    this.#toClose.push(storage)
    const tryOpen = async (shard = 0): Promise<Storage | undefined> => {
      const opened = await storage.open(shard)
      if (opened) this.#toClose.push(opened)
      return opened
    }
    return {
      id,
      storage,
      /** Opens a shard, or returns undefined if another process owns it. */
      tryOpen,
      /** Opens a shard, waiting until it is free. */
      open: (shard = 0) => retryUntil(() => tryOpen(shard)),
      /** Returns the id of each shard's owner. It retries, because a short lease can time out on a busy machine. */
      owners: async () => (await retryUntil(() => storage.renew())).owners.map((owner) => owner?.id),
    }
  }
}

/** Retries a call until it returns a value other than undefined or false, ignoring errors until the deadline. */
export const retryUntil = async <T>(call: () => Promise<T | undefined | false>): Promise<T> => {
  const end = systemClock.monotonic() + DEADLINE_MS
  for (;;) {
    let result: T | undefined | false
    try {
      result = await call()
    } catch (error) {
      if (systemClock.monotonic() > end) throw error
    }
    if (result !== undefined && result !== false) return result
    if (systemClock.monotonic() > end) assert.fail(`nothing changed within ${DEADLINE_MS} ms`)
    await systemPause(5)
  }
}

export const append = async ({ journal }: Storage, text: string): Promise<void> => {
  await journal.append(journal.head, Buffer.from(text))
}

/** Returns the entries of a journal as text. */
export const readEntryTexts = async ({ journal }: Storage): Promise<string[]> => {
  const texts: string[] = []
  for await (const entries of journal.read(0))
    for (const { number, bytes } of entries)
      texts[number - 1] = bytes ? Buffer.from(bytes).toString() : formatBytes(bytes)
  return texts
}

export type SharedCases = { readonly [title: string]: (harness: SharedHarness) => Promise<void> }
