/**
 * A shared storage engine on a simulated directory, which the processes of one machine use together. Each shard has its
 * own simulated disk, and a lock on that disk takes the place of a database's lease.
 */
import type { Member, SharedEngine, SharedStorage, Storage } from '@sojourn/core/internal'
import { isSojournError, SojournError } from '@sojourn/core/internal'
import type { Disk } from '../machine/disk.js'
import type { Endpoint } from '../machine/network.js'
import { createMetadataApi } from './tables.js'

/** The address of a process that opens the storage only briefly, and accepts no connections. */
const NO_SOCKET = 'ws://127.0.0.1:0'

/** Each shard has its own subdirectory, whose lock is released when its process ends. */
export class Directory {
  readonly disks: readonly Disk[]
  /** The region that first used the directory. */
  region: string | undefined
  /** The connected members, with their processes. A process that moves the region may be connected several times. */
  readonly members = new Map<Member, Endpoint>()
  /** The metadata that the region stores beside its shards. */
  readonly metadata = new Map<string, string>()
  /** The member that last opened each shard, until it closes the shard. */
  readonly owners: (Member | undefined)[]

  /** @param disks one for each shard */
  constructor(disks: readonly Disk[]) {
    this.disks = disks
    this.owners = disks.map(() => undefined)
  }

  /** Releases the locks of a process that has ended. */
  releaseLocksOf(host: Endpoint): void {
    for (const [member, memberHost] of this.members) if (memberHost === host) this.members.delete(member)
    for (const disk of this.disks) disk.handleCrash(host)
  }
}

export interface DirectoryEngineOptions {
  readonly directory: Directory
  /** The process that uses the engine. */
  readonly host: Endpoint
  readonly hasNotes?: boolean | undefined
  /** Called when a shard is opened. Returns a callback for each write that the storage accepts. */
  readonly onShardOpened: (shard: number) => () => void
}

export const directoryEngine = (options: DirectoryEngineOptions): SharedEngine => ({
  async connect(location, { region, member }) {
    const { directory, host } = options
    directory.region ??= region
    if (directory.region !== region)
      throw new SojournError('STORE_FOREIGN', `${location} belongs to region ${directory.region}`)
    // Members are discovered by their sockets, so a process without one is not listed.
    if (!member.address.startsWith(NO_SOCKET)) directory.members.set(member, host)
    return new DirectoryStorage(location, member, options)
  },
})

class DirectoryStorage implements SharedStorage {
  readonly leaseMs = undefined
  readonly #location: string
  readonly #member: Member
  readonly #options: DirectoryEngineOptions

  constructor(location: string, member: Member, options: DirectoryEngineOptions) {
    this.#member = member
    this.#location = location
    this.#options = options
  }

  get notes(): SharedStorage['notes'] {
    const { directory, hasNotes } = this.#options
    return hasNotes ? createMetadataApi(async (statement) => statement(directory.metadata)) : undefined
  }

  get shards(): number {
    return this.#options.directory.disks.length
  }

  async renew() {
    const { members, owners } = this.#options.directory
    return {
      members: [...members.keys()].sort((a, b) => (a.id < b.id ? -1 : 1)),
      owners: owners.map((member) => (member && members.has(member) ? member : undefined)),
    }
  }

  async open(shard: number): Promise<Storage | undefined> {
    const { directory, host, onShardOpened } = this.#options
    try {
      const storage = await directory.disks[shard]!.engine(host).open(`${this.#location}/${shard}`)
      directory.owners[shard] = this.#member
      const onClose = () => {
        if (directory.owners[shard] === this.#member) directory.owners[shard] = undefined
      }
      return observeStorage(storage, onShardOpened(shard), onClose)
    } catch (error) {
      if (isSojournError(error, 'STORE_LOCKED')) return undefined
      throw error
    }
  }

  async close(): Promise<void> {
    this.#options.directory.members.delete(this.#member)
  }
}

/** Wraps a storage so that it reports accepted writes and its close. */
const observeStorage = (storage: Storage, onWriteAccepted: () => void, onClose: () => void): Storage => {
  const { journal, rows } = storage
  /** The head at the time of the close: a closed journal must not see the entries of the next owner. */
  let headAtClose: number | undefined
  return {
    ...storage,
    journal: Object.create(journal, {
      head: { get: () => headAtClose ?? journal.head },
      append: {
        value: (after: number, bytes: Uint8Array) => {
          const pendingAppend = journal.append(after, bytes)
          if (pendingAppend === undefined) onWriteAccepted()
          return pendingAppend?.then(onWriteAccepted)
        },
      },
    }),
    rows: { ...rows, write: (writes, sync) => rows.write(writes, sync).then(onWriteAccepted) },
    close: async () => {
      headAtClose ??= journal.head
      await storage.close()
      onClose()
    },
  }
}
