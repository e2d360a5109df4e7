/** Compares split rows with a plain map, on an engine whose writes fail, and whose power cuts keep any of its batches. */
import {
  ByteWriter,
  type Clock,
  DEFAULT_LIMITS,
  type RowWrite,
  SojournError,
  SPLIT_FORMAT,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { runs } from '#support/runs.js'
import { type Seeded, seeded } from '#support/seeded.js'
import { decodeHead } from '../../src/bodies/head.js'
import { applyPatch, writePatch } from '../../src/bodies/patch.js'
import { Sweeper } from '../../src/bodies/sweeper.js'
import type { CompleteStorage } from '../../src/engines/complete.js'
import {
  BODY_LOG_KEY,
  bodyKey,
  checkedWrite,
  FORMAT_KEY,
  recordRowKey,
  verifyChecksum,
  withChecksum,
} from '../../src/records/row.js'

const MIN_BODY_BYTES = 200
const TABLE_BYTES = 300
const KEYS = Array.from({ length: 6 }, (_, number) => recordRowKey(`${number}`.repeat(32)))

const nameOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')
const bytesOf = (name: string): Uint8Array => Buffer.from(name, 'latin1')

/** Counts the mechanisms that all cases together have exercised. */
const reached = { patches: 0, sweptBytes: 0, crossedUp: 0, crossedDown: 0, skips: 0, paddings: 0 }

type Stored = Map<string, Uint8Array>

const apply = (rows: Stored, writes: readonly RowWrite[]): void => {
  for (const write of writes)
    if (write.type === 'put') rows.set(nameOf(write.key), write.value)
    else rows.delete(nameOf(write.key))
}

/** The fate of a failed write. LevelDB applies a `late` one when it reopens for the next write. */
type Failure = 'lost' | 'stored' | 'late'

class FaultyEngine {
  rows: Stored = new Map()
  synced: Stored = new Map()
  unsynced: (readonly RowWrite[])[] = []
  /** The fates of the next writes; undefined for one that succeeds. */
  failures: (Failure | undefined)[] = []
  /** If this is unknown, no padding is written. */
  freeBytes: number | undefined = 1e9
  /** Reads of these keys fail for now. */
  readonly unreadable = new Set<string>()
  #late: readonly RowWrite[] | undefined
  /** Counts the processes. The calls of an earlier one never end. */
  #run = 0
  readonly #random: Seeded

  constructor(random: Seeded) {
    this.#random = random
  }

  open(): CompleteStorage {
    const run = ++this.#run
    this.#applyLate()
    const soon = async <T>(work: () => T): Promise<T> => {
      for (let ticks = this.#random.below(12); ticks > 0; ticks--) await undefined
      return run === this.#run ? work() : new Promise<T>(() => {})
    }
    const keysIn = (start: Uint8Array, end: Uint8Array) =>
      [...this.rows.keys()].filter((key) => key >= nameOf(start) && key < nameOf(end)).sort()
    const rows: CompleteStorage['rows'] = {
      get: (key) => soon(() => this.#read(key)),
      write: (writes, sync) => soon(() => this.#write(writes, sync)),
      scan: () => this.#scan(),
      compact: async () => {},
      local: {
        getMany: (keys) => soon(() => keys.map((key) => this.#read(key))),
        keyAt: (edge, start, end) =>
          soon(() =>
            keysIn(start, end)
              .map(bytesOf)
              .at(edge === 'first' ? 0 : -1),
          ),
        compactRange: async () => {},
        freeBytes: () => this.freeBytes,
        checkSpace: () => {},
        buffer: {
          tableBytes: TABLE_BYTES,
          isNearlyFullWith: () => this.#random.below(3) === 0,
          flush: () => void reached.paddings++,
        },
      },
    }
    return { rows, journal: { readsAnytime: true } as CompleteStorage['journal'], close: async () => {} }
  }

  #read(key: Uint8Array): Uint8Array | undefined {
    if (this.unreadable.has(nameOf(key))) throw new SojournError('STORE_FAILED', 'too many open files')
    return this.rows.get(nameOf(key))
  }

  async *#scan() {
    yield [...this.rows.keys()].sort().map((key) => [bytesOf(key), this.rows.get(key)!] as const)
  }

  #write(writes: readonly RowWrite[], sync: boolean): void {
    this.#applyLate()
    const failure = this.failures.shift()
    if (sync) this.sync()
    if (failure === 'late') this.#late = writes
    else if (failure !== 'lost') this.#store(writes)
    if (failure) throw new SojournError('STORE_FAILED', 'no space left on device')
    if (sync) this.sync()
  }

  #store(writes: readonly RowWrite[]): void {
    apply(this.rows, writes)
    this.unsynced.push(writes)
  }

  #applyLate(): void {
    if (this.#late) this.#store(this.#late)
    this.#late = undefined
  }

  sync(): void {
    this.synced = new Map(this.rows)
    this.unsynced = []
  }

  /** Ends the process. A power cut keeps any of the unsynced batches. LevelDB's next opening syncs the rest. */
  crash(isPowerCut: boolean): void {
    this.#run++
    this.#applyLate()
    if (isPowerCut) {
      this.rows = new Map(this.synced)
      for (const writes of this.unsynced) if (this.#random.below(2)) apply(this.rows, writes)
    }
    this.sync()
  }
}

/** A row's value as text, or undefined if there is none. */
type Value = string | undefined

/** The values of a key in the plain map. */
interface History {
  /** All values that were ever written, the first one first. */
  readonly values: Value[]
  /** A read may return the values from this index on. Later ones are from writes that have failed, or not ended. */
  readable: number
  /** A power cut may return the values from this index on. */
  durable: number
  isDamaged: boolean
}

const row = fc.record({
  key: fc.nat(KEYS.length - 1),
  change: fc.constantFrom('flip', 'flip', 'insert', 'cut', 'small', 'large', 'large', 'huge', 'delete'),
})
type Change = typeof row extends fc.Arbitrary<infer Row> ? Row : never

const step = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      do: fc.constant('write'),
      rows: fc.uniqueArray(row, { minLength: 1, selector: ({ key }) => key }),
      sync: fc.constantFrom(false, false, false, true),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constant('fail'),
      failures: fc.array(fc.constantFrom<Failure | undefined>(undefined, 'lost', 'stored', 'late'), { maxLength: 3 }),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      do: fc.constant('crash'),
      isPowerCut: fc.boolean(),
      ticks: fc.nat(150),
      logRow: fc.constantFrom('intact', 'intact', 'intact', 'lost', 'corrupt', 'outdated'),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constantFrom('corrupt', 'hide'),
      key: fc.nat(KEYS.length - 1),
      part: fc.constantFrom('head', 'body'),
    }),
  },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('lap') }) },
)
type Step = typeof step extends fc.Arbitrary<infer Step> ? Step : never

class World {
  readonly #random: Seeded
  readonly #engine: FaultyEngine
  readonly #histories = KEYS.map((): History => ({ values: [undefined], readable: 0, durable: 0, isDamaged: false }))
  readonly #logRows: Uint8Array[] = []
  #timers: (() => void)[] = []
  #sweeper!: Sweeper

  constructor(seed: number) {
    this.#random = seeded(seed)
    this.#engine = new FaultyEngine(this.#random)
  }

  async open(): Promise<void> {
    const after: Clock['after'] = (_, callback) => {
      this.#timers.push(callback)
      return { cancel() {}, hold() {}, release() {} }
    }
    this.#timers = []
    // A sweep syncs, so only a process that rarely sweeps has many unsynced batches.
    this.#sweeper = (await Sweeper.open(this.#engine.open(), {
      clock: { after } as Clock,
      limits: { ...DEFAULT_LIMITS, minBodyBytes: MIN_BODY_BYTES, minSweepBytes: this.#random.below(3) ? 1 : 50_000 },
      isSplit: this.#storedFormat === SPLIT_FORMAT,
      failed: (error) => expect(error).toMatchObject({ code: 'STORE_FAILED' }),
    }))!
    const scanned = new Map<string, Uint8Array>()
    for await (const chunk of this.#rows.scan()) for (const [key, value] of chunk) scanned.set(nameOf(key), value)
    for (const [number, key] of KEYS.entries()) this.#settle(number, scanned.get(nameOf(key)))
    expect([...scanned.keys()].filter((key) => !/^[rf]/.test(key))).toEqual([])
    this.#sweeper.start()
  }

  get #rows() {
    return this.#sweeper.storage.rows
  }

  /** Checks a value that the store has returned, and returns its index in the history. */
  #check(number: number, value: Uint8Array | undefined, earliest: number): number | undefined {
    const { values, isDamaged } = this.#histories[number]!
    if (isDamaged && value && !verifyChecksum(KEYS[number]!, value)) return undefined
    const index = values.lastIndexOf(value && nameOf(value))
    if (index < earliest)
      expect.fail(`key ${number} has its value ${index}, and not that of ${earliest} or a later one`)
    return index
  }

  /** Makes the value that a new process has found the only possible one. */
  #settle(number: number, value: Uint8Array | undefined): void {
    const history = this.#histories[number]!
    const index = this.#check(number, value, history.readable)
    if (index === undefined) return
    history.durable = history.values.push(history.values[index]) - 1
    history.readable = history.durable
  }

  /** Reads all keys, while sweeps and writes go on. */
  async readAll(): Promise<void> {
    const read = async (key: Uint8Array, number: number) => {
      const earliest = this.#histories[number]!.readable
      try {
        this.#check(number, await this.#rows.get(key), earliest)
      } catch (error) {
        if (!(error instanceof SojournError) || this.#engine.unreadable.size === 0) throw error
      }
    }
    await Promise.all(KEYS.map(read))
  }

  #changed({ key, change }: Change): Uint8Array | undefined {
    const random = this.#random
    const previous = Buffer.from(bytesOf(this.#histories[key]!.values.at(-1) ?? '').subarray(5))
    const at = random.below(previous.length + 1)
    const splice = (removed: number, added: number) =>
      Buffer.concat([previous.subarray(0, at), random.bytes(added), previous.subarray(at + removed)])
    const contents = {
      flip: () => splice(4, 4),
      insert: () => splice(0, 1 + random.below(60)),
      cut: () => splice(1 + random.below(60), 0),
      small: () => random.bytes(MIN_BODY_BYTES - 6 - random.below(40)),
      large: () => random.bytes(MIN_BODY_BYTES - 5 + random.below(600)),
      huge: () => Buffer.concat([Buffer.alloc(9_000, random.below(256)), random.bytes(30)]),
      delete: () => undefined,
    }
    const content = contents[change]()
    // A record's row begins with its sequence.
    return content && withChecksum(KEYS[key]!, Buffer.concat([Uint8Array.of(1), content]))
  }

  async write(changes: readonly Change[], sync: boolean): Promise<void> {
    const writes = changes.map((change): RowWrite => {
      const key = KEYS[change.key]!
      const value = this.#changed(change)
      const { values } = this.#histories[change.key]!
      const wasLarge = (values.at(-1)?.length ?? 0) >= MIN_BODY_BYTES
      if (value && values.at(-1) && wasLarge !== value.length >= MIN_BODY_BYTES)
        reached[wasLarge ? 'crossedDown' : 'crossedUp']++
      values.push(value && nameOf(value))
      return value ? { type: 'put', key, value } : { type: 'del', key }
    })
    const writing = this.#rows.write(writes, sync).then(
      () => true,
      () => false,
    )
    const [isWritten] = await Promise.all([writing, this.readAll()])
    if (!isWritten) return
    for (const { key } of changes) {
      const history = this.#histories[key]!
      history.readable = history.values.length - 1
      if (this.#headOf(key)?.patch.length) reached.patches++
      // Until a sync, a power cut can bring the damaged row back.
      if (sync) history.isDamaged = false
    }
    if (sync) for (const history of this.#histories) history.durable = history.readable
    const logRow = this.#engine.rows.get(nameOf(BODY_LOG_KEY))
    if (logRow) this.#logRows.push(logRow)
  }

  #headOf(number: number) {
    return decodeHead(KEYS[number]!, this.#engine.rows.get(nameOf(KEYS[number]!)))
  }

  async #crash({ isPowerCut, ticks, logRow }: Extract<Step, { do: 'crash' }>): Promise<void> {
    const engine = this.#engine
    for (let left = ticks; left > 0; left--) await undefined
    reached.sweptBytes += this.#sweeper.figures?.sweptBytes ?? 0
    engine.crash(isPowerCut)
    engine.unreadable.clear()
    if (isPowerCut) for (const history of this.#histories) history.readable = history.durable
    const name = nameOf(BODY_LOG_KEY)
    const outdated = this.#logRows[this.#random.below(this.#logRows.length + 1)]
    if (logRow === 'lost') engine.rows.delete(name)
    else if (logRow === 'corrupt' && engine.rows.has(name)) engine.rows.set(name, Uint8Array.of(1, 2, 3, 4, 5))
    else if (logRow === 'outdated' && outdated && engine.rows.has(name)) engine.rows.set(name, outdated)
    engine.sync()
    await this.open()
  }

  /** Flips a bit of a row's head or body, or makes its reads fail for a while. */
  #damage({ do: kind, key, part }: Extract<Step, { do: 'corrupt' | 'hide' }>): void {
    const engine = this.#engine
    const head = this.#headOf(key)
    if (head === undefined) return
    const name = nameOf(part === 'head' ? KEYS[key]! : bodyKey(head.position))
    const value = engine.rows.get(name)
    if (kind === 'hide') engine.unreadable.add(name)
    if (kind === 'hide' || value === undefined) return
    const flipped = Buffer.from(value)
    flipped[this.#random.below(Math.min(flipped.length, 60))]! ^= 1 << this.#random.below(8)
    engine.rows.set(name, flipped)
    engine.sync()
    // A body with a damaged key can pass for that of another row, but that row's head does not name it.
    this.#histories[key]!.isDamaged = true
  }

  async perform(step: Step): Promise<void> {
    if (step.do === 'write') await this.write(step.rows, step.sync)
    else if (step.do === 'fail') this.#engine.failures = [...step.failures]
    else if (step.do === 'crash') await this.#crash(step)
    else if (step.do === 'lap') await Promise.all([this.#tryLap(), this.readAll()])
    else this.#damage(step)
    for (const fire of this.#timers.splice(0)) fire()
    await this.readAll()
    this.#checkMarked()
  }

  async #tryLap(): Promise<void> {
    await this.#sweeper.lap().catch((error: SojournError) => {
      expect(error.code).toBe('STORE_FAILED')
      if (error.message.includes('cannot be read')) reached.skips++
    })
  }

  get #storedFormat(): number | undefined {
    return verifyChecksum(FORMAT_KEY, this.#engine.rows.get(nameOf(FORMAT_KEY)))?.[0]
  }

  get #bodies(): Uint8Array[] {
    return [...this.#engine.rows].filter(([key]) => key.startsWith('b')).map(([, body]) => body)
  }

  /** The format row must say so if the directory has a body. */
  #checkMarked(): void {
    if (this.#bodies.length > 0) expect(this.#storedFormat).toBe(SPLIT_FORMAT)
  }

  /** Ends all faults, and checks that a lap leaves exactly the current rows. */
  async finish(): Promise<void> {
    this.#engine.failures = []
    this.#engine.unreadable.clear()
    this.#engine.freeBytes = undefined
    // A sweep that has begun may still meet a fault.
    await this.#tryLap()
    await this.#sweeper.lap()
    await this.readAll()
    const heads = KEYS.flatMap((_, number) => this.#headOf(number) ?? [])
    const named = heads.filter(({ position }) => this.#engine.rows.has(nameOf(bodyKey(position))))
    expect(named.filter(({ patch }) => patch.length > 0)).toEqual([])
    expect(this.#bodies).toHaveLength(named.length)
    const liveBytes = named.reduce((sum, { bodyBytes }) => sum + bodyBytes, 0)
    if (this.#sweeper.isSplit) expect(this.#sweeper.figures).toMatchObject({ liveBytes, deadBytes: 0 })
  }
}

it('split rows behave like a plain map under failed writes, crashes and reads during a sweep, and damage affects only its own record', async () => {
  await fc.assert(
    fc.property(fc.nat(), fc.array(step, { minLength: 10, maxLength: 60, size: 'max' }), async (seed, steps) => {
      const world = new World(seed)
      await world.open()
      for (const each of steps) await world.perform(each)
      await world.finish()
    }),
    { numRuns: runs(1_000) },
  )
  for (const [name, count] of Object.entries(reached)) expect(count, name).toBeGreaterThan(0)
})

it.each([1, 16])(
  'the sweeps of %i shards together write less than the free space before they free any',
  async (sharedBy) => {
    const MB = 1024 * 1024
    const engine = new FaultyEngine(seeded(1))
    engine.freeBytes = 8 * MB
    const storage = engine.open()
    const unreclaimed = { bytes: 0, peak: 0 }
    const write: typeof storage.rows.write = (writes, sync) => {
      for (const each of writes) if (each.type === 'put') unreclaimed.bytes += each.value.length
      unreclaimed.peak = Math.max(unreclaimed.peak, unreclaimed.bytes)
      return storage.rows.write(writes, sync)
    }
    const compactRange = async () => {
      unreclaimed.bytes = 0
    }
    const local = { ...storage.rows.local!, compactRange, buffer: undefined }
    const sweeper = (await Sweeper.open(
      { ...storage, rows: { ...storage.rows, write, local } },
      { clock: {} as Clock, limits: DEFAULT_LIMITS, sharedBy, isSplit: false, failed: () => {} },
    ))!
    const keys = Array.from({ length: 2_000 }, (_, number) => recordRowKey(`${number}`.padStart(32, '0')))
    await sweeper.storage.rows.write(
      keys.map((key) => checkedWrite(key, Buffer.alloc(8_000, 1))),
      true,
    )
    Object.assign(unreclaimed, { bytes: 0, peak: 0 })
    await sweeper.lap()
    expect(unreclaimed.peak).toBeGreaterThan(0)
    expect(unreclaimed.peak * sharedBy).toBeLessThan(engine.freeBytes + MB)
  },
)

it('a patch restores its row, and takes little more than the bytes that have changed', async () => {
  const edit = fc.record({ at: fc.nat(4_500), removed: fc.nat(80), added: fc.nat(40) })
  await fc.assert(
    fc.property(fc.nat(), fc.array(edit, { maxLength: 4 }), (seed, edits) => {
      const random = seeded(seed)
      const base = random.bytes(4_500)
      let changed: Uint8Array = base
      for (const { at, removed, added } of edits)
        changed = Buffer.concat([changed.subarray(0, at), random.bytes(added), changed.subarray(at + removed)])
      const maxBytes = edits.reduce((sum, { added }) => sum + added + 48, 8)
      const writer = new ByteWriter()
      expect(writePatch(writer, base, changed, maxBytes)).toBe(true)
      expect(Buffer.compare(applyPatch(base, writer.finish()), changed)).toBe(0)
      expect(writePatch(writer, base, random.bytes(4_500), maxBytes)).toBe(false)
    }),
    { numRuns: runs(500) },
  )
})
