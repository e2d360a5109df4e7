/** Shares a directory between the processes of one machine. */
import { existsSync, linkSync, readdirSync, renameSync, rmSync, statfsSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  type Clock,
  isSojournError,
  type MarkFiles,
  type Member,
  type OpenedStorage,
  type Roster,
  type SharedEngine,
  type SharedStorage,
  type SharedStorageOptions,
  SojournError,
  type Storage,
  type StorageEngine,
  warnOnce,
} from '@sojourn/core/internal'
import { isListening } from '@sojourn/net'
import {
  levelEngine,
  makePrivateDirectory,
  markDivided,
  readIfThere,
  refuseForeign,
  refuseServerDirectory,
  reportingLevelEngine,
  restoredNoteOf,
  shardsAt,
  shardsFileOf,
  syncDirectory,
  writeWhole,
} from '@sojourn/store'
import { MARK_FILE, markFilesIn } from './mark-files.js'
import { RESTORED } from './restored-region.js'

/** Contains the socket, the address and the marks of each process, and the name of the owner of each shard. */
const PROCESSES = 'processes'
const ADDRESS = /^([0-9a-f]+)\.address$/
const SOCKET = /^([0-9a-f]+)\.sock$/

/** A process that opens or closes a shard holds its lock for less. Beyond it, the holder is not of the region. */
const LOCKED_MS = 10_000
/** A new socket refuses connections until its process listens, so only an older one is removed. */
const NEW_SOCKET_MS = 10_000
/** A process without an address file after this time is of an earlier version. */
const STARTING_MS = 3_000

/** The folder of a region's directory with the sockets of its processes. */
export const processesIn = (location: string): string => join(location, PROCESSES)

/** The folder in which a region goes on after a split. */
export const splitDirectory = (location: string, shards: number): string => join(location, `shards-${shards}`)

/**
 * The lock of each store decides which process runs it. A process that ends loses its locks, so the leases do not
 * expire.
 * @param engine stores the shards
 */
export const directoryEngine = (engine: StorageEngine = reportingLevelEngine()): SharedEngine => ({
  async connect(location, options) {
    refuseServerDirectory(location)
    makePrivateDirectory(location)
    makePrivateDirectory(processesIn(location))
    return new SharedDirectory(location, shardsIn(location, options), engine, options)
  },
})

/** The notes of a region, as files in its directory. @param writer a name that no other process has */
export const notesIn = (location: string, writer?: string): NonNullable<SharedStorage['notes']> => {
  const pathOf = (name: string) => (name === RESTORED ? restoredNoteOf(location) : join(location, `${name}.note`))
  return {
    read: async (name) => readIfThere(pathOf(name)),
    write: async (name, text) =>
      text === undefined ? rmSync(pathOf(name), { force: true }) : writeWhole(pathOf(name), text, writer),
    claim: async (name, text) => writeOnce(pathOf(name), text, writer),
  }
}

/** Writes a file unless it exists, and returns its text. @throws STORE_FAILED */
const writeOnce = (file: string, text: string, writer = 'new'): string => {
  if (!existsSync(file)) {
    const draft = `${file}.${writer}`
    writeWhole(draft, text)
    try {
      linkSync(draft, file)
    } catch {
      // Another process was faster.
    }
    rmSync(draft, { force: true })
  }
  // The other process may not have done it yet.
  syncDirectory(dirname(file))
  const stored = readIfThere(file)
  if (stored === undefined) throw new SojournError('STORE_FAILED', `${file} cannot be created as a hard link`)
  return stored
}

/** Storage that one process uses alone: in memory, or in an engine of the application. */
export const aloneEngine = (engine: StorageEngine = levelEngine): SharedEngine => ({
  async connect(location, { region, member }) {
    let isOpen = false
    return {
      shards: 1,
      leaseMs: undefined,
      renew: async () => ({ members: [member], owners: [isOpen ? member : undefined] }),
      async open() {
        const storage = await engine.open(location, region)
        isOpen = true
        return storage
      },
      async close() {},
    }
  },
})

class SharedDirectory implements SharedStorage {
  readonly shards: number
  readonly leaseMs = undefined
  readonly notes: SharedStorage['notes']
  readonly marks: MarkFiles
  readonly #location: string
  /** Changes if the directory is deleted or replaced. */
  readonly #identity: string | undefined
  readonly #engine: StorageEngine
  readonly #region: string
  readonly #member: Member
  readonly #clock: Clock
  /** The shards that are locked although no process of the region runs them, and since when. */
  readonly #lockedSince = new Map<number, number>()
  /** The other processes whose address was read. A process that closes removes its file before its socket. */
  readonly #known = new Map<string, Member>()

  constructor(location: string, shards: number, engine: StorageEngine, options: SharedStorageOptions) {
    this.shards = shards
    this.#location = location
    this.#engine = engine
    this.#region = options.region
    this.#member = options.member
    this.#clock = options.clock
    this.notes = notesIn(location, this.#member.id)
    this.marks = markFilesIn(processesIn(location))
    this.#identity = identityOf(location)
    refuseForeign(this.#placeOf(0), this.#region)
    if (shards > 1) markDivided(location, this.#region, this.#member.id)
    const { id, address } = this.#member
    if (address !== '') publish(this.#addressFile(id), address, id)
  }

  get #isGone(): boolean {
    return identityOf(this.#location) !== this.#identity
  }

  /** @throws STORE_FAILED, so that this process keeps out of a new directory of the same name */
  #checkPresent(): void {
    if (!this.#isGone) return
    const text = `${this.#location} was deleted or replaced while this process had it open. Its sessions are lost when the process ends, and processes that start now do not share them. Restart all processes of the region`
    warnOnce('SOJOURN_DIRECTORY_GONE', text)
    throw new SojournError('STORE_FAILED', text)
  }

  #placeOf(shard: number): string {
    return this.shards === 1 ? this.#location : join(this.#location, `shard-${shard}`)
  }

  async renew(): Promise<Roster> {
    this.#checkPresent()
    const files = readdirSync(processesIn(this.#location))
    const names = files.flatMap((name) => SOCKET.exec(name)?.[1] ?? [])
    for (const id of files.flatMap((name) => ADDRESS.exec(name)?.[1] ?? []))
      if (!existsSync(this.#socketFile(id))) rmSync(this.#addressFile(id), { force: true })
    for (const id of this.#known.keys()) if (!names.includes(id)) this.#known.delete(id)
    const members = await Promise.all(names.sort().map((name) => this.#live(name)))
    const byId = new Map(members.flatMap((member) => (member ? [[member.id, member] as const] : [])))
    const named = Array.from({ length: this.shards }, (_, shard) => readIfThere(this.#ownerFile(shard)) ?? '')
    const owners = named.map((id) => byId.get(id))
    // The next owner of a shard needs the marks of the process that has lost it.
    for (const id of files.flatMap((name) => MARK_FILE.exec(name)?.[1] ?? []))
      if (!named.includes(id) && !existsSync(this.#socketFile(id))) this.marks.remove(id)
    for (const [shard, owner] of owners.entries()) if (owner) this.#lockedSince.delete(shard)
    return { members: [...byId.values()].filter((each) => owners.includes(each) || !this.#isStarting(each)), owners }
  }

  /** True until a new process has published its settings. It may be a guest, for which no shard should move. */
  #isStarting({ id }: Member): boolean {
    return id !== this.#member.id && !this.#known.has(id) && this.#ageOfSocket(id) < STARTING_MS
  }

  #ageOfSocket(id: string): number {
    return Math.abs(this.#clock.now() - (statSync(this.#socketFile(id), { throwIfNoEntry: false })?.mtimeMs ?? 0))
  }

  async #live(id: string): Promise<Member | undefined> {
    if (id === this.#member.id) return this.#member
    const path = this.#socketFile(id)
    if (await isListening(path)) return this.#known.get(id) ?? this.#read(id)
    if (this.#ageOfSocket(id) > NEW_SOCKET_MS) rmSync(path, { force: true })
    return undefined
  }

  /** A process of an earlier version has no address file, and one that starts has none yet. */
  #read(id: string): Member {
    const address = readIfThere(this.#addressFile(id))
    if (address === undefined) return { id, address: `ws://${id}:0` }
    this.#known.set(id, { id, address })
    return { id, address }
  }

  #socketFile(id: string): string {
    return join(processesIn(this.#location), `${id}.sock`)
  }

  #addressFile(id: string): string {
    return join(processesIn(this.#location), `${id}.address`)
  }

  #ownerFile(shard: number): string {
    return join(processesIn(this.#location), `owner-of-${shard}`)
  }

  async open(shard: number): Promise<OpenedStorage | undefined> {
    this.#checkPresent()
    let storage: Storage
    try {
      storage = await this.#engine.open(this.#placeOf(shard), this.#region)
    } catch (error) {
      const now = this.#clock.monotonic()
      const since = this.#lockedSince.get(shard) ?? now
      if (!isSojournError(error, 'STORE_LOCKED') || now - since > LOCKED_MS) throw error
      this.#lockedSince.set(shard, since)
      return undefined
    }
    this.#lockedSince.delete(shard)
    const file = this.#ownerFile(shard)
    let formerOwner: string | undefined
    try {
      formerOwner = readIfThere(file)
      publish(file, this.#member.id, this.#member.id)
    } catch (error) {
      await storage.close()
      throw error
    }
    const close = async () => {
      // Removed while the store is still locked, so that it cannot be the next owner's.
      if (!this.#isGone) rmSync(file, { force: true })
      await storage.close()
    }
    const { journal, rows, place: files, isEmptied } = storage
    return { journal, rows, place: files, isEmptied, isReleased: formerOwner === undefined, formerOwner, close }
  }

  async freeBytes(): Promise<number | undefined> {
    const { bavail, blocks, bsize } = statfsSync(this.#location)
    // Some file systems report no size.
    return blocks > 0 ? bavail * bsize : undefined
  }

  async close(): Promise<void> {
    rmSync(this.#addressFile(this.#member.id), { force: true })
  }
}

/** Writes a file that others see whole or not at all, and that no restart needs. @throws STORE_FAILED */
const publish = (file: string, text: string, writer: string): void => {
  const draft = `${file}.${writer}`
  try {
    writeFileSync(draft, text, { mode: 0o600 })
    renameSync(draft, file)
  } catch (cause) {
    rmSync(draft, { force: true })
    throw new SojournError('STORE_FAILED', `${file} cannot be written (${(cause as Error).message})`, { cause })
  }
}

const identityOf = (location: string): string | undefined => {
  const stats = statSync(shardsFileOf(location), { bigint: true, throwIfNoEntry: false })
  return stats && `${stats.ino} ${stats.mtimeNs}`
}

/** The number of shards of a directory, recorded at the first opening. */
const shardsIn = (location: string, { shards: given, member }: SharedStorageOptions): number => {
  const file = shardsFileOf(location)
  if (!existsSync(file)) writeOnce(file, String(shardsAt(location) ?? given ?? 1), member.id)
  return shardsAt(location)!
}
