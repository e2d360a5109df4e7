/** A simulated machine with one store. Its process dies and restarts, and its disk loses unsynced data. */
import type { Journal, Row, StorageEngine } from '@sojourn/core/internal'
import { isSojournError } from '@sojourn/core/internal'
import { EncryptedEngine, fillStore, type RecordStore, Rekey } from '@sojourn/store'
import { expect } from 'vitest'
// Internal parts of the simulated machines.
import { Disk } from '../../../packages/sim/src/machine/disk.js'
import { Network } from '../../../packages/sim/src/machine/network.js'
import { Prng } from '../../../packages/sim/src/machine/prng.js'
import { ReplicaProcess } from '../../../packages/sim/src/machine/process.js'
import { MachineClock, WorldTime } from '../../../packages/sim/src/machine/time.js'

/** The limit for each operation, in simulated time. */
const TIMEOUT_MS = 60_000

export interface StoreMachineOptions {
  readonly seed: number
  /** The duration of an append, milliseconds; 0 for a synchronous one. */
  readonly appendMs: number
  /** True if rows are read asynchronously. */
  readonly isRemote: boolean
  /** True if the store is encrypted. Default: false. */
  readonly isSealed?: boolean
}

/** `off`: closed in order, followed by a power failure. */
export type End = 'close' | 'off' | 'kill' | 'power'

/** Opens a store on an engine, in a process. */
type OpenStore = (engine: StorageEngine, process: ReplicaProcess) => Promise<RecordStore>

export class StoreMachine {
  readonly time = new WorldTime()
  readonly disk: Disk
  protected readonly clock: MachineClock
  protected readonly random: Prng
  readonly #options: StoreMachineOptions
  readonly #network: Network
  protected process: ReplicaProcess | undefined
  #store: RecordStore | undefined
  #processes = 0
  /** The journal of the open storage. */
  journal: Journal | undefined
  /** Entries up to this number survive a power failure. */
  protected synced = 0
  /** How often a full disk has refused to sync the journal. */
  protected refusedSyncs = 0
  /** Entries up to this number have survived all power failures since the last check. */
  protected outlived = Number.POSITIVE_INFINITY
  /** Entries that could not be read at the last opening. */
  protected readonly unreadable = new Set<number>()
  /** The first entry that was read at the last opening. */
  protected replayedFrom = 0
  /** The keys of the ring that the store may need. */
  #ring: { readonly [id: string]: string } = { 'key-0': '00'.repeat(32) }
  #ringKeys = 0
  #rekey: Rekey | undefined
  /** How often all rows were read. */
  scans = 0
  readonly rekeys = { begun: 0, done: 0 }

  constructor(options: StoreMachineOptions) {
    this.#options = options
    this.random = new Prng(`store ${options.seed}`)
    const speed = { writeMs: 2, syncMs: 8, appendMs: options.appendMs, readMs: options.isRemote ? 1 : 0 }
    this.disk = new Disk(this.time, this.random.fork('disk'), speed)
    this.clock = new MachineClock(this.time, 0)
    this.#network = new Network(this.time, this.random.fork('network'), () => {})
  }

  get store(): RecordStore {
    return this.#store!
  }

  get isAlive(): boolean {
    return this.process?.isAlive() === true
  }

  /** Lets time pass until a promise is settled. Undefined if the process dies before. */
  async settled<T>(promise: T | Promise<T>): Promise<T | undefined> {
    let outcome: { readonly value: T } | { readonly error: unknown } | undefined
    Promise.resolve(promise).then(
      (value) => {
        outcome = { value }
      },
      (error: unknown) => {
        outcome = { error }
      },
    )
    await this.time.advance(TIMEOUT_MS, () => outcome !== undefined || !this.isAlive)
    if (outcome === undefined && this.isAlive) throw new Error('something did not come to an end')
    if (outcome && 'error' in outcome) throw outcome.error
    return outcome?.value
  }

  #newProcess(): ReplicaProcess {
    const machine = { name: 'a', clock: this.clock, disk: this.disk, time: this.time, network: this.#network }
    this.process = new ReplicaProcess(machine, this.random.fork(`process ${++this.#processes}`))
    return this.process
  }

  /** Fills the store's empty location with a backup of another store. */
  async fill(rows: readonly (readonly Row[])[]): Promise<void> {
    const process = this.#newProcess()
    await this.settled(fillStore(process.ports.storage, '/', streamed(rows)))
    process.kill(true)
  }

  /**
   * Opens the store in a new process. Returns false if that dies. @param fuse the number of port calls after which it
   * dies
   */
  protected async opened(open: OpenStore, fuse: number | undefined): Promise<boolean> {
    const process = this.#newProcess()
    if (fuse !== undefined) process.crashAfterCalls(fuse, () => process.kill(true))
    this.unreadable.clear()
    const watched = this.#watched(process.ports.storage)
    const sealed = this.#options.isSealed ? this.#sealed(watched, process) : undefined
    const store = await this.settled(open(sealed ?? watched, process))
    if (store === undefined || !process.isAlive()) return false
    this.#store = store
    this.#rekey = sealed && new Rekey(sealed.encryption!, store, process.ports.clock)
    process.cancelCrash()
    return true
  }

  /** Low limits, so that data keys are recorded and replaced at any time. */
  #sealed(engine: StorageEngine, { ports }: ReplicaProcess): EncryptedEngine {
    const encryption = { keys: this.#ring, active: `key-${this.#ringKeys}` }
    return new EncryptedEngine(engine, { encryption, random: ports.random, reservedUses: 16, maxUses: 64 })
  }

  /**
   * Starts a rekey with another key of the ring, while the test continues. Afterwards, the ring contains only that key.
   */
  rekey(): void {
    const process = this.process!
    if (this.#rekey === undefined || this.#rekey.status.isRekeying) return
    const active = `key-${++this.#ringKeys}`
    const key = String(this.#ringKeys % 100)
      .padStart(2, '0')
      .repeat(32)
    this.#ring = { ...this.#ring, [active]: key }
    this.rekeys.begun++
    this.#rekey.run({ keys: this.#ring, active }).then(
      () => {
        if (!process.isAlive()) return
        this.#ring = { [active]: key }
        this.rekeys.done++
      },
      (error: unknown) => expect(isSojournError(error) && error.code).toMatch(/^(STORE_FAILED|REPLICA_CLOSED)$/),
    )
  }

  /** Records the data that would survive a power failure. */
  #watched(engine: StorageEngine): StorageEngine {
    return {
      open: async (location) => {
        const storage = await engine.open(location)
        const { journal, rows } = storage
        this.journal = journal
        // After an orderly close, the rest of the journal is not needed.
        this.synced = Math.min(this.synced, journal.head)
        const sync = async () => {
          const { head } = journal
          await journal.sync().catch((error: unknown) => {
            this.refusedSyncs++
            throw error
          })
          this.synced = Math.max(this.synced, head)
        }
        const read = (after: number) => this.#noted(journal.read(after))
        const scan = () => {
          this.scans++
          return rows.scan()
        }
        return {
          place: 'here',
          close: () => storage.close(),
          journal: Object.create(journal, { sync: { value: sync }, read: { value: read } }) as Journal,
          rows: { ...rows, scan },
        }
      },
    }
  }

  async *#noted(chunks: ReturnType<Journal['read']>): ReturnType<Journal['read']> {
    this.replayedFrom = Number.POSITIVE_INFINITY
    for await (const chunk of chunks) {
      for (const { number, bytes } of chunk) {
        this.replayedFrom = Math.min(this.replayedFrom, number)
        if (bytes === undefined) this.unreadable.add(number)
      }
      yield chunk
    }
  }

  /** Lets the process die at the n-th port call from now on. */
  dieAfter(calls: number): void {
    const process = this.process!
    process.crashAfterCalls(calls, () => process.kill(true))
  }

  /** Ends the process, in order or not. Returns how it ended. */
  async stop(how: End): Promise<End> {
    let went = how
    if ((how === 'close' || how === 'off') && this.isAlive) {
      await this.settled(this.#rekey?.close())
      const isClosed = await this.settled(this.store.close().then(() => true)).catch((error: unknown) => {
        expect(error).toMatchObject({ code: 'STORE_FAILED' })
      })
      // After an orderly close, everything is on the disk, regardless of `fsync`.
      if (isClosed) this.synced = this.journal!.head
      else went = how === 'off' ? 'power' : 'kill'
    } else if (how === 'close') went = 'kill'
    else if (how === 'off') went = 'power'
    const hasPower = how === 'close' || how === 'kill'
    if (this.isAlive) this.process!.kill(hasPower)
    this.outlived = Math.min(this.outlived, this.synced)
    if (!hasPower) this.disk.losePower()
    await this.time.advance(1)
    return went
  }
}

const streamed = async function* <T>(list: readonly T[]): AsyncIterable<T> {
  yield* list
}
