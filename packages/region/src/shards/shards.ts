/** Keeps the shards of a region running: takes free ones, and gives away what exceeds the fair share of this process. */
import {
  type Clock,
  isSojournError,
  type Member,
  type Roster,
  type SharedStorage,
  SojournError,
  type Storage,
  type Timer,
} from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import type { Grants } from '../routing/grants.js'
import type { Roles } from './guests.js'
import { OwnShard } from './own-shard.js'
import { hasSurplus, isShort, sharesOf } from './shares.js'

/** How often the roster is read if leases do not expire. */
const ROSTER_MS = 1_000
/** A lease is renewed several times before it expires. */
const RENEWALS = 3
/** The share of a lease that is not used, because clocks may run at slightly different speeds. */
const MARGIN = 0.1
/** The pause before the next attempt to take a free shard. */
const RETRY_MS = 25
/** After this time, a process takes free shards beyond its fair share. */
const ORPHANED_MS = 250
/** Shards that open or close at the same time. More would delay each other, and the renewal of the leases. */
const MAX_MOVING = 4

export interface ShardsOptions {
  readonly storage: SharedStorage
  readonly member: Member
  readonly clock: Clock
  readonly grants: Grants
  readonly rolesIn: (roster: Roster) => Roles
  readonly openReplica: (shard: number, storage: Storage, isOwner: () => boolean) => Promise<Replica>
  readonly opened: (shard: OwnShard) => void
  /** A shard takes no more calls, and another process will open it. */
  readonly leaving: () => void
  /** The roster was read, or a shard was opened or closed. */
  readonly changed: (roster: Roster) => void
  readonly failed: (error: unknown) => void
}

export class Shards {
  readonly #options: ShardsOptions
  readonly #own: (OwnShard | undefined)[]
  readonly #busy = new Set<number>()
  /** Shards whose lease has expired since this process began to open them. */
  readonly #expired = new Set<number>()
  readonly #freeSince = new Map<number, number>()
  /** The process that was last seen to run each shard. */
  readonly #former = new Map<number, string>()
  readonly #errors = new Map<number, unknown>()
  #roster: Roster = { members: [], owners: [] }
  #runners: Roster = this.#roster
  #isGuest = false
  #heldUntil = 0
  #timer: Timer | undefined
  #running: Promise<void> | undefined
  #isPoked = false
  /** Attempts to read the roster that have failed since the last success. */
  #failures = 0
  /** When the roster was last read, monotonic. */
  #readAt = Number.NEGATIVE_INFINITY
  /** No shards are taken any more. */
  #isClosing = false
  #isClosed = false
  #changes = 0
  #waiting: (() => void)[] = []

  constructor(options: ShardsOptions) {
    this.#options = options
    this.#own = Array.from({ length: options.storage.shards }, () => undefined)
  }

  /** The shards of each process if they are evenly divided. */
  get fairShare(): number {
    return Math.ceil(this.count / Math.max(1, this.#runners.members.length))
  }

  /** This process. */
  get member(): Member {
    return this.#options.member
  }

  get storage(): SharedStorage {
    return this.#options.storage
  }

  get count(): number {
    return this.#own.length
  }

  /** True if another process can take a shard over while this one runs. */
  get mayLose(): boolean {
    return this.#options.storage.leaseMs !== undefined
  }

  get roster(): Roster {
    return this.#roster
  }

  /** Undefined if this process does not run the shard. */
  own(shard: number): OwnShard | undefined {
    return this.#own[shard]
  }

  get all(): readonly OwnShard[] {
    return this.#own.filter((shard) => shard !== undefined)
  }

  /** The reason why this process could not open the shard. */
  errorOf(shard: number): unknown {
    return this.#errors.get(shard)
  }

  /** The number of changes of the roster and of shards. */
  get changes(): number {
    return this.#changes
  }

  /** Resolves after the next change of the roster or of a shard. @param since an earlier number of changes */
  changed(since = this.#changes): Promise<void> {
    if (since !== this.#changes) return Promise.resolve()
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      this.#timer?.hold()
    })
  }

  /** Reads the roster soon. Never more often than every {@link RETRY_MS}, however many calls wait for it. */
  poke(): void {
    if (this.#isClosed || this.#isPoked) return
    this.#isPoked = true
    if (!this.#running) this.#later(Math.max(0, this.#readAt + this.#retryMs - this.#options.clock.monotonic()))
  }

  #start(): void {
    this.#isPoked = false
    this.#running = this.#turn()
      .then(() => {
        this.#failures = 0
      })
      .catch((error: unknown) => {
        // Repeated while the storage does not answer.
        if (this.#failures++ === 0) this.#options.failed(error)
      })
      .then(() => {
        this.#running = undefined
        this.#readAt = this.#options.clock.monotonic()
        this.#notify()
        const isUneven = this.#isGuest ? this.all.length > 0 : isShort(this.member.id, this.#runners)
        const isAwaited = this.#isPoked || this.#freeSince.size > 0 || isUneven
        if (!this.#isClosed) this.#later(isAwaited ? this.#retryMs : this.#intervalMs)
      })
  }

  /** Doubles while the storage does not answer. */
  get #retryMs(): number {
    return Math.min(ROSTER_MS, RETRY_MS * 2 ** this.#failures)
  }

  get #intervalMs(): number {
    const { leaseMs } = this.#options.storage
    return leaseMs === undefined ? ROSTER_MS : leaseMs / RENEWALS
  }

  #later(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#options.clock.after(delayMs, () => this.#start())
    if (this.#waiting.length > 0) this.#timer.hold()
  }

  #notify(): void {
    this.#changes++
    this.#options.changed(this.#roster)
    for (const resolve of this.#waiting.splice(0)) resolve()
  }

  async #turn(): Promise<void> {
    const { storage, clock, member } = this.#options
    const askedAt = clock.monotonic()
    const { roster, runners, isGuest } = this.#options.rolesIn(await storage.renew())
    const { members, owners } = roster
    // A shard that this process is still opening has no owner yet.
    const isOpen = (owner: Member | undefined, shard: number) => owner?.id !== member.id || this.#own[shard]
    this.#roster = { members, owners: owners.map((owner, shard) => (isOpen(owner, shard) ? owner : undefined)) }
    this.#runners = { ...runners, owners: runners.owners.map((owner, shard) => owner && this.#roster.owners[shard]) }
    this.#isGuest = isGuest
    // This roster may be older than the lease of a shard. But after a lapse, only a lease that it lists is certain.
    if (!this.isHeld())
      for (const [shard, owner] of owners.entries()) if (owner?.id !== member.id) this.#expired.add(shard)
    this.#heldUntil = askedAt + (storage.leaseMs ?? Number.POSITIVE_INFINITY) * (1 - MARGIN)
    for (const own of this.all)
      if (this.#expired.has(own.number) || (own.openedAt < askedAt && owners[own.number]?.id !== member.id))
        this.#lose(own)
    for (const [shard, owner] of owners.entries()) if (owner) this.#former.set(shard, owner.id)
    if (this.#isClosing) return
    if (isGuest) this.#giveAway()
    else this.#balance()
  }

  /** A guest runs no shard. */
  #giveAway(): void {
    this.#freeSince.clear()
    for (const own of this.all) if (!this.#busy.has(own.number) && this.#busy.size < MAX_MOVING) this.#leave(own)
  }

  /** True while no other process can have taken a shard of this one over. @param forMs true for so long, at least */
  readonly isHeld = (forMs = 0): boolean => this.#options.clock.monotonic() + forMs < this.#heldUntil

  #balance(): void {
    const { clock, member } = this.#options
    const { owners } = this.#roster
    const now = clock.monotonic()
    const isFree = (shard: number) => !owners[shard] && !this.#own[shard] && !this.#busy.has(shard)
    const free = owners.flatMap((_, shard) => (isFree(shard) ? shard : []))
    for (const shard of this.#freeSince.keys()) if (!free.includes(shard)) this.#freeSince.delete(shard)
    const mine = sharesOf(member.id, free, this.#runners, this.#former)
    for (const shard of free) {
      const since = this.#freeSince.get(shard) ?? now
      this.#freeSince.set(shard, since)
      const isWanted = mine.includes(shard) || now - since >= ORPHANED_MS
      if (isWanted && this.#busy.size < MAX_MOVING) this.#take(shard)
    }
    if (free.length > 0 || this.#busy.size > 0) return
    const last = this.all.at(-1)
    if (last && hasSurplus(member.id, this.#runners)) this.#leave(last)
  }

  /** Opens a free shard, unless another process is faster. */
  #take(shard: number): void {
    this.#busy.add(shard)
    this.#open(shard)
      .catch((error: unknown) => {
        this.#errors.set(shard, error)
        this.#options.failed(error)
      })
      .then(() => {
        this.#busy.delete(shard)
        this.#notify()
      })
  }

  async #open(shard: number): Promise<void> {
    const { storage, openReplica, opened, clock, grants } = this.#options
    // The shard was free in this roster, so nobody who is missing in it has copies of its sessions.
    const isAlone = this.#roster.members.length <= 1
    this.#expired.delete(shard)
    const opening = await storage.open(shard)
    if (opening === undefined) return
    const isOwner = () => this.isHeld() && !this.#expired.has(shard) && !this.#own[shard]?.isLost
    const replica = await openReplica(shard, opening, isOwner)
    const own = new OwnShard(shard, replica, clock.monotonic(), this.isHeld, grants)
    if (!this.mayLose && !isAlone && !opening.isReleased) grants.taken(replica)
    this.#errors.delete(shard)
    this.#freeSince.delete(shard)
    if (this.#isClosing) return own.close()
    if (this.#expired.has(shard)) return this.#leave(own)
    this.#own[shard] = own
    replica.on('fenced', () => this.#lose(own))
    opened(own)
  }

  #lose(own: OwnShard): void {
    own.lose()
    if (!this.#busy.has(own.number)) this.#leave(own)
  }

  /** Gives a shard away. Calls wait until another process has opened it. */
  #leave(own: OwnShard): Promise<void> {
    this.#busy.add(own.number)
    const closing = own.close()
    this.#options.leaving()
    return closing
      .catch((error: unknown) => {
        if (!isSojournError(error, 'STORE_FENCED')) this.#options.failed(error)
      })
      .then(() => {
        this.#own[own.number] = undefined
        this.#busy.delete(own.number)
        this.#notify()
      })
  }

  /** @throws UNAVAILABLE, or the error with which a shard could not be opened */
  async ready(untilMs: number): Promise<void> {
    const { clock } = this.#options
    this.poke()
    for (;;) {
      const missing = this.#own.findIndex((own, shard) => !own && !this.otherOwner(shard))
      if (missing < 0 && this.#roster.members.length > 0) return
      const error = this.#errors.get(missing)
      // A shard that another process took while it opened here has an owner soon.
      if (error !== undefined && !isSojournError(error, 'STORE_FENCED')) throw error
      if (clock.monotonic() > untilMs)
        throw new SojournError('UNAVAILABLE', `no process opened shard ${missing} in time`)
      await this.changed()
    }
  }

  /** The other process that runs the shard. Undefined while it is free, or opens here. */
  otherOwner(shard: number): Member | undefined {
    const owner = this.#roster.owners[shard]
    return owner?.id === this.#options.member.id ? undefined : owner
  }

  /** Serves the other shards while some are handed over. */
  async close(): Promise<void> {
    this.#isClosing = true
    while (this.#busy.size > 0) await this.changed()
    const leaving = this.all.values()
    const leave = async () => {
      for (const own of leaving) if (!this.#busy.has(own.number)) await this.#leave(own)
    }
    await Promise.all(Array.from({ length: MAX_MOVING }, leave))
    while (this.#busy.size > 0) await this.changed()
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#running
    await this.#options.storage.close()
    this.#notify()
  }
}
