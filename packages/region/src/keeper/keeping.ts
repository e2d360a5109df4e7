/**
 * An app's part in moving the shards of a shared directory out of the processes that run handlers (ADR 144).
 *
 * LevelDB's lock cannot be taken from a live process, so a handler that blocks a shard's owner would stop all others.
 * Once two apps share a directory, one of them therefore starts a *keeper*: a child with the same options and none of the
 * app's code. All apps are on standby while it lives. Shards move by the ordinary ranking, so without a keeper the apps
 * run them.
 *
 * A keeper never outlives its parent, and so never keeps old code or options. It stands in for the parent's own shards:
 * the parent passes on peers, keys, trust and isolation, and gets its events, metrics and warnings.
 */
import {
  backoffMs,
  isPlainObject,
  keeperBudget,
  SojournError,
  Task,
  tryOrUndefined,
  VERSION,
} from '@sojourn/core/internal'
import { globalProxy, trustedAuthorities } from '@sojourn/net'
import type { Encryption, ReplicaStatus } from '@sojourn/replica'
import type { Metric } from '../admin/metrics/instruments.js'
import type { DesiredSettings } from '../desired.js'
import type { Membership } from '../membership.js'
import { randomId } from '../moving/move-metadata.js'
import type { RegionOptions } from '../options.generated.js'
import type { RegionSettings } from '../options.js'
import type { RegionEvents } from '../region-events.js'
import { JOB_MS } from '../remembered-options.js'
import type { KeeperStatus } from '../status.js'
import { KeeperChild, type KeeperExit } from './child.js'
import { collectGarbage } from './garbage.js'
import {
  containerName,
  findProgram,
  isServer,
  isUsableDirectory,
  laterEnvironment,
  NO_PROGRAM,
  optionObstacle,
  runtimeObstacle,
} from './launch.js'
import { type KeeperSamples, OTHER_VERSION_EXIT, sentError, type Wishes } from './messages.js'
import { KeeperMetrics } from './metrics.js'
import { type KeeperPlan, type PostingApp, planKeeper } from './plan.js'
import type { Post, PostedKeeper } from './posts.js'

/** The pause between checks while something is about to happen. Otherwise, each roster brings a check. */
const CHECK_MS = 100
/** A keeper ends after it was not needed for this long. That outlasts the restart of an instance. */
const SPARE_MS = 60_000
/** A keeper whose parent lacks an option of the region ends sooner, but outlasts a call of `addPeer` in each process. */
const LACKING_MS = 2_000
/**
 * A silent keeper is killed after this time, which is when the apps turn unhealthy: their load balancer has not removed
 * them yet. The time doubles if the next keeper is silent, too, as on a slow disk.
 */
const MIN_SILENCE_MS = 5_000
const MAX_SILENCE_MS = 160_000
/** The bounds of the pause after keepers have failed in a row. One that has run for `STABLE_MS` begins a new row. */
const MIN_RETRY_MS = 1_000
const MAX_RETRY_MS = 300_000
const STABLE_MS = 60_000

/** A keeper dies of these only before it has begun to ignore them, when its parent is being stopped, too. */
const STOP_SIGNALS: readonly unknown[] = ['SIGINT', 'SIGTERM']

const PROCESS_KEY = Symbol.for('sojourn.process')

export interface KeepingContext {
  readonly settings: RegionSettings
  /** The options that the app has given. */
  readonly options: RegionOptions
  readonly desired: DesiredSettings
  readonly events: RegionEvents
  readonly membership: () => Membership
  readonly isDraining: () => boolean
}

/** True if a region with these options leaves the choice of its owners to Sojourn, and has the real world as its ports. */
export const takesKeepers = (options: RegionOptions | undefined): boolean => {
  // The options have not been validated yet.
  const { processes, ports } = options ?? {}
  const hasRole = processes?.standby !== undefined || processes?.runsShards !== undefined
  return !hasRole && !Object.values(ports ?? {}).some(Boolean)
}

export class Keeping {
  readonly #context: KeepingContext
  readonly #task: Task
  readonly #metrics: KeeperMetrics
  /** The options and the working directory are those of the opening, because the app may change both later. */
  readonly #options: RegionOptions | undefined
  readonly #cwd = tryOrUndefined(() => process.cwd())
  /** The reason why this process will never start a keeper. */
  #obstacle: string | undefined
  /** The monotonic time at which the region has opened. */
  #openedAt: number | undefined
  /** This process's names, from the time at which it counts as an app. */
  #identity: Pick<Post, 'process' | 'container'> | undefined
  #keeper: { readonly child: KeeperChild; readonly posted: PostedKeeper } | undefined
  #hasMetrics = false
  #hadShards = false
  /** The certificate authorities that the keeper was last given. No event tells of a change, so each check compares them. */
  #sentAuthorities: readonly string[] = []
  /** The plan's latest action, and the monotonic time since which it has had that action. */
  #planned = { action: 'none', since: 0 }
  #failures = { count: 0, silentCount: 0, retryAt: 0, why: '' }

  constructor(context: KeepingContext) {
    const { settings, options, events } = context
    this.#context = context
    this.#task = new Task(settings.clock)
    this.#metrics = new KeeperMetrics(
      settings.clock,
      () => this.#keeper?.child.request({ name: 'samples' }) as Promise<KeeperSamples | undefined> | undefined,
    )
    this.#obstacle = runtimeObstacle() ?? optionObstacle(options)
    this.#options = this.#obstacle ? undefined : (copyOf(options) as RegionOptions)
    events.onListenersChanged = this.sendWishes
  }

  get #now(): number {
    return this.#context.settings.clock.monotonic()
  }

  /** Call it when the region has opened. */
  start(): void {
    this.#openedAt = this.#now
    this.check()
  }

  /** Brings this process's post and keeper in line with the last roster. */
  readonly check = (): void => {
    if (this.#openedAt === undefined || this.#task.isClosed) return
    const { posts, shards } = this.#context.membership()
    this.#freeFormerShards()
    if (posts === undefined || (shards.roster.members.length < 2 && !this.#identity)) return
    // A process that accepts connections is no short job.
    if (!this.#identity && (isServer() || this.#now - this.#openedAt >= JOB_MS)) this.#becomeApp()
    if (this.#identity) this.#followPlan()
    this.#publish()
    if (this.#keeper && this.#sentAuthorities !== trustedAuthorities()) this.sendWishes()
    if (!this.#identity || this.#planned.action === 'start') this.#task.after(CHECK_MS, this.check)
  }

  /** Frees the caches once this process has handed its last shard to another. */
  #freeFormerShards(): void {
    const { shards, router } = this.#context.membership()
    this.#hadShards ||= shards.all.length > 0
    if (!this.#hadShards || shards.all.length > 0 || shards.firstUnserved >= 0) return
    this.#hadShards = false
    router.forgetFormerShards()
    // A build of Node.js may have no inspector.
    if (!this.#context.isDraining() && !runtimeObstacle()) collectGarbage().catch(() => {})
  }

  #becomeApp(): void {
    const globals = globalThis as Record<symbol, string>
    globals[PROCESS_KEY] ??= randomId(this.#context.settings.random)
    this.#identity = { process: globals[PROCESS_KEY]!, container: containerName() }
    if (!this.#obstacle && !findProgram()) this.#obstacle = NO_PROGRAM
  }

  #followPlan(): void {
    const { posts, shards } = this.#context.membership()
    // Another app may have started a keeper since the last roster.
    if (this.#planned.action === 'start') posts!.read(shards.roster.members)
    const { lackingOption } = this.#context.settings.remembered
    const plan: KeeperPlan = lackingOption
      ? { action: 'stop' }
      : planKeeper(shards.member.id, this.#apps, this.#appShardCount)
    if (plan.action !== this.#planned.action) this.#planned = { action: plan.action, since: this.#now }
    const plannedMs = this.#now - this.#planned.since
    const child = this.#keeper?.child
    if (plan.action === 'start' && plannedMs >= plan.afterMs && this.#canStart) this.#startKeeper()
    if (plan.action === 'stop' && plannedMs >= (lackingOption ? LACKING_MS : SPARE_MS) && child?.isClosing === false)
      void child.close()
  }

  /** The apps that have posts. This process's own post may be newer than the last roster. */
  get #apps(): PostingApp[] {
    const { posts, shards, candidacy } = this.#context.membership()
    const runsShards = (id: string) => shards.roster.owners.some((owner) => owner?.id === id)
    const hasOtherOptions = (id: string) =>
      shards.roster.members.some((member) => member.id === id) && candidacy.passedOverReason(id) === 'other-options'
    return [...new Map(posts!.all).set(shards.member.id, this.#post!)].flatMap(([id, post]) => {
      if (post === undefined) return []
      const { process, canStart, keeper } = post
      // A keeper with the options of an earlier deploy may run no shards.
      const counts = keeper && posts!.isAlive(keeper) && !hasOtherOptions(keeper.id)
      const kept = counts ? { runsShards: runsShards(keeper.id) } : undefined
      return { id, process, canStart, runsShards: runsShards(id), keeper: kept }
    })
  }

  /** The shards that apps or their keepers run, or may take. A server, for example, would not hand its own to a keeper. */
  get #appShardCount(): number {
    const { posts, shards } = this.#context.membership()
    const ids = [shards.member.id, ...[...posts!.all].flatMap(([id, { keeper }]) => [id, keeper?.id])]
    return shards.roster.owners.filter((owner) => owner === undefined || ids.includes(owner.id)).length
  }

  get #canStart(): boolean {
    const { membership, isDraining } = this.#context
    const hasOtherOptions = membership().nonOwners.differingOptions !== undefined
    return !this.#keeper && !isDraining() && !hasOtherOptions && this.#whyNone === undefined
  }

  get #whyNone(): string | undefined {
    const { lackingOption } = this.#context.settings.remembered
    if (this.#obstacle) return this.#obstacle
    if (lackingOption) return `this process does not set ${lackingOption}, which the region has`
    if (this.#now < this.#failures.retryAt) return `the last one has ended: ${this.#failures.why}`
    return this.#budget === undefined ? 'its container has too little memory' : undefined
  }

  /** The option `memory` for a further keeper in this container. Undefined if there is no room for one. */
  get #budget(): number | undefined {
    const { settings, options, membership } = this.#context
    const { posts, shards } = membership()
    const neighbours = [...(posts?.all ?? [])].flatMap(([id, post]) =>
      id !== shards.member.id && post.container === this.#identity?.container ? post : [],
    )
    const counts = { apps: 1 + neighbours.length, keepers: 1 + neighbours.filter(({ keeper }) => keeper).length }
    const budget = keeperBudget(settings.memory, counts)
    return options.memory === undefined || budget === settings.memory ? budget : undefined
  }

  /** A process that stops has no post, so that another one starts the next keeper. */
  get #post(): Post | undefined {
    if (!this.#identity || this.#task.isClosed || this.#context.isDraining()) return undefined
    return { ...this.#identity, canStart: this.#canStart, keeper: this.#keeper?.posted }
  }

  /** Writes the post if it has changed, and has all processes read it. If the disk is full, the next check tries again. */
  #publish(): void {
    if (this.#identity && tryOrUndefined(() => this.#context.membership().posts?.publish(this.#post))) this.#prompt()
  }

  #prompt(): void {
    const { shards, candidacy } = this.#context.membership()
    shards.requestStep()
    for (const contact of candidacy.contacts.all) contact.sendHandshake({ hasFreeShard: true })
  }

  #startKeeper(): void {
    const { settings, desired, events } = this.#context
    const { clock, random, location } = settings
    const { encryption } = desired.replicaOptions
    const peers = settings.remembered.ownPeers
    const { silentCount } = this.#failures
    const program = findProgram()
    // The options may have relative paths, so the keeper needs the same working directory.
    if (program === undefined || !isUsableDirectory(this.#cwd)) {
      this.#obstacle = NO_PROGRAM
      return
    }
    // The id is the host name of a URL, so it must begin with a letter.
    const id = `a${randomId(random).slice(1)}`
    const current = copyOf({ location: location.placeName, memory: this.#budget, peers, encryption }) as object
    const options = { ...this.#options!, ...current }
    const startedAt = this.#now
    const posted = { id, startedAt: clock.now() }
    try {
      // The post comes first, because a spawn takes long enough for another app to start a keeper, too.
      this.#context.membership().posts!.publish({ ...this.#identity!, canStart: false, keeper: posted })
      this.#prompt()
      const child = new KeeperChild({
        program,
        cwd: this.#cwd,
        assignment: {
          version: VERSION,
          parentPid: process.pid,
          id,
          options,
          env: laterEnvironment(process.env),
          proxy: globalProxy(),
          wishes: this.#takeWishes(),
        },
        clock,
        maxSilenceMs: backoffMs(silentCount + 1, MIN_SILENCE_MS, MAX_SILENCE_MS),
        onEvent: events.emitRelayed,
      })
      this.#keeper = { child, posted }
      void child.exited.then((exit) => this.#onExit(child, exit, this.#now - startedAt))
    } catch (error) {
      this.#onFailure({ why: sentError(error).message, wasSilent: false }, 0)
    }
  }

  #onExit(child: KeeperChild, exit: KeeperExit, ranMs: number): void {
    this.#keeper = undefined
    this.#metrics.onExit()
    if (exit.code === OTHER_VERSION_EXIT) this.#obstacle = 'a deploy has installed another version of Sojourn'
    else if (STOP_SIGNALS.includes(exit.signal))
      this.#failures = { ...this.#failures, retryAt: this.#now + MIN_RETRY_MS, why: exit.why }
    else if (!child.isClosing) this.#onFailure(exit, ranMs)
    this.#planned = { action: 'none', since: this.#now }
    this.#publish()
  }

  #onFailure({ why, wasSilent }: Pick<KeeperExit, 'why' | 'wasSilent'>, ranMs: number): void {
    const earlier = ranMs < STABLE_MS ? this.#failures : { count: 0, silentCount: 0 }
    const retryAt = this.#now + (earlier.count > 0 ? backoffMs(earlier.count, MIN_RETRY_MS, MAX_RETRY_MS) : 0)
    this.#failures = { count: earlier.count + 1, silentCount: earlier.silentCount + Number(wasSilent), retryAt, why }
    const text = `the keeper has ended, and the apps run the shards until the next one has started: ${why}`
    this.#context.events.emitFault(new SojournError('UNAVAILABLE', text))
  }

  /** Returns the wishes for a message to the keeper. */
  #takeWishes(): Wishes {
    const { settings, desired, events, isDraining } = this.#context
    this.#sentAuthorities = trustedAuthorities()
    return {
      peers: settings.remembered.ownPeers && { ...settings.remembered.ownPeers },
      isIsolated: desired.isIsolated,
      isDraining: isDraining(),
      events: events.relayedNames,
      hasMetrics: this.#hasMetrics,
      authorities: this.#sentAuthorities,
    }
  }

  /** Call it when the app has changed its peers, isolation or listeners, or has begun to drain. */
  readonly sendWishes = (): void => {
    this.#keeper?.child.send({ type: 'wishes', wishes: this.#takeWishes() })
  }

  /** Gives the keeper new keys, and resolves when its shards have them. A key provider ends it instead. */
  async rekey(encryption: Encryption | undefined): Promise<void> {
    const obstacle = optionObstacle(encryption, ['encryption'])
    this.#obstacle ??= obstacle
    const child = this.#keeper?.child
    await (obstacle ? child?.close() : child?.request({ name: 'rekey', encryption }))
  }

  /** Returns metrics that include the values of this process's keepers. */
  extendMetrics(metrics: readonly Metric[]): Metric[] {
    this.#hasMetrics = true
    this.sendWishes()
    return metrics.map((metric) => this.#metrics.extend(metric))
  }

  /** Returns the last status of a shard, if this process's keeper runs it. */
  statusOf(shard: number, ownerId: string | undefined): ReplicaStatus | undefined {
    return ownerId === this.#keeper?.posted.id ? this.#keeper?.child.shards.get(shard) : undefined
  }

  get status(): KeeperStatus | undefined {
    const pid = this.#keeper?.child.pid
    if (pid !== undefined) return { id: this.#keeper!.posted.id, pid }
    const whyNone = this.#identity && this.#whyNone
    return whyNone ? { whyNone } : undefined
  }

  /** Starts no further keeper. Call {@link close} once this process has no open calls. */
  stop(): void {
    void this.#task.close()
    if (this.#identity) this.#publish()
  }

  /** Resolves when the keeper has sent its last writes, and has exited. */
  async close(): Promise<void> {
    await this.#keeper?.child.close()
  }
}

/** Copies plain options. Unlike `structuredClone`, it also takes the proxies that libraries for settings return. */
const copyOf = (value: unknown): unknown => {
  if (Array.isArray(value)) return value.map(copyOf)
  if (!isPlainObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, copyOf(part)]))
}
