/** A process as a member of a region in one place: its listener for the others, its shards, and the way of its calls. */
import { Call, isSojournError, type SessionKey, type SharedStorage, type Storage } from '@sojourn/core/internal'
import { type MoveHost, openShard } from '@sojourn/replica'
import { GRANT_MS } from '@sojourn/wire'
import type { RegionHost } from './host.js'
import type { PortRequest } from './links/link-port.js'
import { type LinkHooks, RegionLinks } from './links/region-links.js'
import type { FoundLocation } from './moving/locate.js'
import { type Departure, decide, movedAway, noteDeparture, randomId } from './moving/move-notes.js'
import type { RegionSettings } from './options.js'
import { advertisedUrl } from './own-address.js'
import { AllShards } from './routing/all-shards.js'
import { Grants } from './routing/grants.js'
import type { AnswerRequest } from './routing/process-requests.js'
import { Processes } from './routing/processes.js'
import { Router } from './routing/router.js'
import { ServedShards } from './routing/served-shards.js'
import { SubjectLimit } from './routing/subject-limit.js'
import type { NewLocation, Successors } from './routing/successors.js'
import { idOfShard } from './shard-number.js'
import { fingerprintsOf, withFingerprints } from './shards/fingerprints.js'
import { NonOwners } from './shards/non-owners.js'
import type { OwnShard } from './shards/own-shard.js'
import { limitsOfShard } from './shards/shard-limits.js'
import type { Reserved } from './shards/shard-state.js'
import { Shards } from './shards/shards.js'

export interface MemberHooks extends LinkHooks, Pick<MoveHost, 'isSplitting' | 'heard' | 'checkFilled'> {
  /** The current options for a shard that opens. */
  readonly replicaOptions: () => RegionSettings['replica']
  readonly opened: (own: OwnShard) => void
  /** The roster was read, or a shard was opened or closed. */
  readonly changed: () => void
  /** See `ShardsOptions`. */
  readonly isMoving: () => boolean
  /** Answers requests of the other processes that are not session calls. */
  readonly answer: AnswerRequest
  /** The mark of a shard has shown that the region has moved. */
  readonly left: (departure: Departure) => void
  readonly failed: (error: unknown) => void
}

/** The parts of a membership that exist before its storage is connected. */
interface Joining {
  readonly settings: RegionSettings
  readonly where: FoundLocation
  readonly host: RegionHost
  readonly hooks: MemberHooks
  readonly links: RegionLinks
  readonly processes: Processes
  readonly served: ServedShards
  readonly grants: Grants
  readonly nonOwners: NonOwners
  readonly member: Shards['member']
}

/** A process that has crashed stays in the roster of a database for up to this many leases. */
const LISTED_LEASES = 2

export class Membership implements NewLocation {
  readonly where: FoundLocation
  readonly shards: Shards
  readonly processes: Processes
  readonly links: RegionLinks
  readonly nonOwners: NonOwners
  readonly router: Router
  readonly #joining: Joining
  /** Undefined for a region of one shard. */
  readonly #all: AllShards | undefined
  /** Undefined if there is none, or if a single replica keeps it. */
  readonly #limit: SubjectLimit | undefined
  #closing: Promise<void> | undefined

  private constructor(joining: Joining, storage: SharedStorage) {
    const { settings, processes, hooks } = joining
    this.#joining = joining
    ;({ where: this.where, processes: this.processes, links: this.links, nonOwners: this.nonOwners } = joining)
    const shards = this.#makeShards(storage)
    const router = new Router({ ...settings, shards, processes })
    this.shards = shards
    this.router = router
    if (shards.count === 1) return
    const { maxPerSubject: max, atLimit, clock } = settings
    const isRefusing = max !== undefined && atLimit === 'refuse'
    const all = new AllShards({
      shards,
      router,
      checkLogin: isRefusing ? (call) => this.#limit!.check(call) : undefined,
    })
    this.#all = all
    if (max !== undefined)
      this.#limit = new SubjectLimit({
        max,
        atLimit,
        clock,
        sessionsOf: (subject) => all.sessionsOf(subject),
        end: async (handle, options) => all.perform(new Call('endHandle', [handle, options])),
        failed: hooks.failed,
      })
  }

  /** Listens for the other members, and connects to the storage. The process takes its first shards at {@link ready}. */
  static async join(settings: RegionSettings, where: FoundLocation, host: RegionHost, hooks: MemberHooks) {
    let joined: Membership | undefined
    const { clock, random, maxFormat } = settings
    const { place, arrival, target } = where
    const { failed } = hooks
    const isCommand = host.isCommand === true
    // It is the host in the address of a local socket, where digits alone would be read as an IP address.
    const id = randomId(random).replace(/^\d(?=\d*$)/, 'a')
    const path = (place.sockets?.hasPaths && arrival?.id) || ''
    const here = { ...settings, ...place, sockets: place.sockets?.at(path), hasMoved: arrival !== undefined }
    const links = new RegionLinks(here, () => joined!.shards, hooks)
    const processes = new Processes({
      ...here,
      sockets: links.sockets,
      host: place.host(id),
      async *answer(request) {
        if (Object(request).linkPort === undefined) yield* hooks.answer(request)
        else yield Buffer.from(JSON.stringify(hooks.port.has(request as PortRequest)))
      },
      changed: () => joined?.shards.poke(),
      failed,
    })
    const served = new ServedShards(settings, () => joined?.shards)
    const grants = new Grants(id, clock, settings.maxGrants, (key) => served.runs(key))
    // The next owner of a shard does not know the copies, so they end before the lease.
    const mayGrant = () => joined?.shards.isHeld(GRANT_MS) === true && joined.shards.all.every(({ isOpen }) => isOpen)
    const listening = await processes.listen(served, {
      watches: grants.watches,
      versionStamps: grants.versionStamps,
      mayGrant,
    })
    const member = { id, address: advertisedUrl(listening, place.advertise) + (path && `/${path}`) }
    const marks = fingerprintsOf(settings.shared, isCommand)
    const nonOwners = new NonOwners({
      fingerprints: marks,
      needsSecret: place.secret !== '',
      isPatient: !!host.visit,
      clock,
      failed,
    })
    // A region of one process has one shard, whatever its options say.
    const maySplit = !isCommand && place.sockets !== undefined
    const wish = { shards: (maySplit && settings.shards) || 0, isLeaving: !isCommand && target !== undefined }
    const storage = await place.engine
      .connect(String(place.location), {
        ...here,
        member: withFingerprints(member, marks, maxFormat, wish),
        lost: failed,
      })
      .catch((error: unknown) => processes.close().then(() => Promise.reject(error)))
    grants.versionStamps.use(storage.marks)
    joined = new Membership(
      { settings, where, host, hooks, links, processes, served, grants, nonOwners, member },
      storage,
    )
    return joined
  }

  #makeShards(storage: SharedStorage): Shards {
    const { settings, host, hooks, processes, served, grants, nonOwners, member } = this.#joining
    return new Shards({
      storage,
      member,
      clock: settings.clock,
      grants,
      isMoving: hooks.isMoving,
      rolesIn: (roster) => nonOwners.rolesIn(roster),
      openReplica: (...opening) => this.#openReplica(...opening),
      opened: (own) => {
        own.replica.on('committed', (keys) => served.changed('committed', keys))
        own.replica.on('refused', (keys) => served.changed('refused', keys))
        hooks.opened(own)
        this.#limit?.watch(own.replica)
      },
      leaving: () => this.router.isForwarding || host.leaving?.(),
      changed: ({ members }) => {
        processes.keep(this.router.isForwarding ? [] : members)
        hooks.changed()
      },
      failed: (error) => isSojournError(error, 'STORE_MOVED') || hooks.failed(error),
    })
  }

  #openReplica(shard: number, opening: Storage, isOwner: () => boolean, index: Reserved['index']) {
    const { settings, where, host, hooks, links, grants, nonOwners } = this.#joining
    const { around = (engine) => engine } = host
    const { count, fairShare, storage } = this.shards
    const checkStayed = async (attempt: string) => {
      const departure = await decide(storage, attempt)
      if (departure === undefined) return
      await noteDeparture(storage, departure).catch(() => {})
      hooks.left(departure)
      throw movedAway(departure)
    }
    const { isSplitting, heard, checkFilled } = hooks
    const others = this.shards.all.filter(({ isOpen }) => isOpen)
    return openShard(
      {
        ...hooks.replicaOptions(),
        ...links.optionsOf(shard),
        region: settings.region,
        location: `${where.place.location}`,
        limits: limitsOfShard(settings.limits, fairShare),
        ports: {
          ...settings.replica.ports,
          storage: around({ open: async () => opening }),
          transport: links.transportOf(shard),
        },
      },
      {
        ...{ shard, shards: count, isOwner, archive: settings.archive, formatHost: nonOwners },
        isCutOff: others.length > 0 && others.every(({ replica }) => replica.states.catchUp.isCutOff),
        copiesEnded: () => grants.ended(),
        newId: (entropy) => idOfShard(shard, count, entropy),
        host: host.shardHost?.(shard, storage, hooks.failed),
        move: { moves: where.arrival?.moves ?? 0, index, checkStayed, checkFilled, isSplitting, heard },
      },
    )
  }

  /** Resolves when all shards run. @throws INVALID_OPTION if the settings conflict with those of live processes */
  async ready(untilMs: number): Promise<void> {
    const { shards, nonOwners } = this
    const { clock } = this.#joining.settings
    const waitMs = LISTED_LEASES * (shards.storage.leaseMs ?? 0)
    const refuseAt = clock.monotonic() + waitMs
    await shards.ready(untilMs)
    if (!nonOwners.refusal) return
    while (nonOwners.refusal) {
      if (clock.monotonic() >= refuseAt) throw nonOwners.refusal
      await shards.changed()
    }
    await shards.ready(untilMs + waitMs)
  }

  /** See `Served`. */
  runs(key: SessionKey): boolean {
    return this.#joining.served.runs(key)
  }

  get count(): number {
    return this.shards.count
  }

  /** It may answer with a value, or throw. */
  perform(call: Call): unknown {
    return this.#all ? this.#all.perform(call) : this.router.perform(0, call)
  }

  performOn(numbers: readonly number[], call: Call): unknown {
    return new AllShards({ shards: this.shards, router: this.router, checkLogin: undefined }, numbers).perform(call)
  }

  newId(shard: number): string {
    return idOfShard(shard, this.count, this.#joining.settings.random)
  }

  /** The region has moved, so all calls go to the successors. */
  forward(successors: Successors): void {
    this.router.forward(successors)
    this.shards.notify()
  }

  /** True while calls wait for earlier ones. */
  get hasWaitingCalls(): boolean {
    return this.router.hasWaitingCalls || this.#all?.hasWaitingLogins === true
  }

  answerOpenCalls(): Promise<void> {
    this.#limit?.close()
    return this.router.close()
  }

  /** Hands the shards over. @param closeLinks runs when they are closed */
  close(closeLinks?: () => Promise<void>): Promise<void> {
    this.#closing ??= this.#close(closeLinks)
    return this.#closing
  }

  async #close(closeLinks?: () => Promise<void>): Promise<void> {
    const answering = this.answerOpenCalls()
    // Forwarded calls need no shard here.
    if (!this.router.isForwarding) await answering
    try {
      await this.shards.close()
      await closeLinks?.()
    } finally {
      await answering
      await this.processes.close()
    }
  }
}
