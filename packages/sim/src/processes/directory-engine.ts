/**
 * A shared storage engine on a simulated directory, which the processes of one machine use together. Each shard has its
 * own simulated disk, and a lock on that disk takes the place of a database's lease.
 */
import type { Member, OpenedStorage, SharedEngine, SharedStorage, Storage } from '@sojourn/core/internal'
import { isSojournError, SojournError } from '@sojourn/core/internal'
import type { Disk } from '../machine/disk.js'
import type { Endpoint } from '../machine/network.js'
import { StampDisk } from './stamp-disk.js'
import { notesBy } from './tables.js'

/** The address of a process that opens the storage only briefly, and accepts no connections. */
const NO_SOCKET = 'ws://127.0.0.1:0'

/** Each shard has its own subdirectory, whose lock is released when its process ends. */
export class Directory {
  readonly disks: readonly Disk[]
  region: string | undefined
  /** A process that moves the region may be connected several times. */
  readonly members = new Map<Member, Endpoint>()
  readonly notes = new Map<string, string>()
  readonly owners: (Member | undefined)[]
  /** The id of the process that opened each shard. A clean close removes it; a crash does not. */
  readonly named = new Map<number, string>()
  readonly marks = new StampDisk()

  /** @param disks one for each shard */
  constructor(disks: readonly Disk[]) {
    this.disks = disks
    this.owners = disks.map(() => undefined)
  }

  /** Releases the locks of a process that has ended. */
  ended(host: Endpoint): void {
    for (const [member, memberHost] of this.members) if (memberHost === host) this.members.delete(member)
    for (const disk of this.disks) disk.crashed(host)
  }
}

export interface DirectoryEngineOptions {
  readonly directory: Directory
  /** The process that uses the engine. */
  readonly host: Endpoint
  readonly hasNotes?: boolean | undefined
  /** True if the process supports version stamps. Default: false, as in older versions. */
  readonly hasMarks?: boolean
  /** Called when a shard is opened. Returns a callback for each write that the storage accepts. */
  readonly opened: (shard: number) => () => void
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
    return hasNotes ? notesBy(async (statement) => statement(directory.notes)) : undefined
  }

  get marks(): SharedStorage['marks'] {
    const { directory, host, hasMarks } = this.#options
    return hasMarks ? directory.marks.of(host) : undefined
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

  async open(shard: number): Promise<OpenedStorage | undefined> {
    const { directory, host, opened } = this.#options
    try {
      const storage = await directory.disks[shard]!.engine(host).open(`${this.#location}/${shard}`)
      directory.owners[shard] = this.#member
      const formerOwner = directory.named.get(shard)
      directory.named.set(shard, this.#member.id)
      const closed = () => {
        if (directory.owners[shard] !== this.#member) return
        directory.owners[shard] = undefined
        directory.named.delete(shard)
      }
      return { ...watched(storage, opened(shard), closed), isReleased: formerOwner === undefined, formerOwner }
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
const watched = (storage: Storage, accepted: () => void, closed: () => void): Storage => {
  const { journal, rows } = storage
  /** The head at the time of the close: a closed journal must not see the entries of the next owner. */
  let lastHead: number | undefined
  return {
    ...storage,
    journal: Object.create(journal, {
      head: { get: () => lastHead ?? journal.head },
      append: {
        value: (after: number, bytes: Uint8Array) => {
          const appending = journal.append(after, bytes)
          if (appending === undefined) accepted()
          return appending?.then(accepted)
        },
      },
    }),
    rows: { ...rows, write: (writes, sync) => rows.write(writes, sync).then(accepted) },
    close: async () => {
      lastHead ??= journal.head
      await storage.close()
      closed()
    },
  }
}
