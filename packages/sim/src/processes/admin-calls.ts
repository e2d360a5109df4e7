/**
 * Makes administrative calls on a running simulated region: rekeys (changes of the encryption key), changes of peers,
 * and registering listeners that throw. It then inspects the shards, and records those that contradict a resolved call
 * for checkers/admin-calls.ts.
 */
import { isSojournError } from '@sojourn/core/internal'
import type { Region } from '@sojourn/region'
import { firstKeyOf } from '@sojourn/wire'
import { ListenerError } from '../machine/host.js'
import type { AdminHistory } from '../world/history.js'
import type { World } from '../world/world.js'
import type { Location } from './location.js'
import type { RegionProcess } from './region-process.js'

/** Stores record the names of the keys that they need in plain text, so rows can be searched for this name. */
const OLD_KEY_NAME = 'the-old-key'
const NEW_KEY = { 'the-new-key': new Uint8Array(32).fill(9) }
const BOTH_KEYS = { [OLD_KEY_NAME]: new Uint8Array(32).fill(8), ...NEW_KEY }

/** The key rings before a rekey, during it, and after the old key was destroyed. */
const KEY_RINGS = {
  before: { active: OLD_KEY_NAME, keys: BOTH_KEYS },
  during: { active: 'the-new-key', keys: BOTH_KEYS },
  after: { active: 'the-new-key', keys: NEW_KEY },
}

/** The peer that is added and removed. This region never starts. */
const TEST_PEER = 'planned'
/** The events of a region for which throwing listeners are registered. */
export const EVENTS = [
  'fault',
  'move',
  'link',
  'fenced',
  'committed',
  'created',
  'updated',
  'ended',
  'expired',
] as const
const POLL_MS = 50
const RETRY_MS = 500

/** The parts of a `Site` (a region of several processes) that are needed here. */
interface AdminSite {
  readonly name: string
  readonly processes: readonly RegionProcess[]
  readonly locations: readonly Location[]
  readonly usedStores: readonly string[]
}

/** An `addPeer` or `removePeer` call. `isDone` becomes true when it has resolved. */
interface PeerChange {
  readonly isAdded: boolean
  isDone: boolean
  /** The replicas that have been checked since the change. */
  readonly checkedReplicas: WeakSet<object>
}

export class SimulatedAdmin {
  readonly #site: AdminSite
  readonly #world: World
  #rekeyStage: keyof typeof KEY_RINGS = 'before'
  /** The reason why the last `rekey` call did not succeed. */
  #rekeyFailure = 'it has no answer'
  /** The last change of peers in each process. It is forgotten when the process ends. */
  readonly #peerChanges = new WeakMap<Region, PeerChange>()
  #isPeerAdded = false
  #isWatchingPeers = false
  readonly oldKeys: AdminHistory['oldKeys'][number][] = []
  readonly missedPeers: AdminHistory['missedPeers'][number][] = []

  constructor(site: AdminSite, world: World) {
    this.#site = site
    this.#world = world
  }

  /** The `encryption` option for a process that starts now. */
  get keyRing(): (typeof KEY_RINGS)[keyof typeof KEY_RINGS] {
    return KEY_RINGS[this.#rekeyStage]
  }

  /** Describes an unfinished rekey, if there is one. */
  get pendingWork(): string | undefined {
    return this.#rekeyStage === 'during'
      ? `the rekey of ${this.#site.name} is not over: ${this.#rekeyFailure}`
      : undefined
  }

  /** Calls `rekey` in every process until all have resolved, and then destroys the old key. */
  async rekey(): Promise<void> {
    if (this.#rekeyStage !== 'before') return
    this.#rekeyStage = 'during'
    const mayRunShards = ({ role }: RegionProcess) => role !== 'caller'
    const rekeyAll = () =>
      Promise.all(this.#site.processes.filter(mayRunShards).map((process) => this.#rekeyAt(process)))
    while ((await rekeyAll()).includes(false)) await this.#world.time.sleep(RETRY_MS)
    this.#rekeyStage = 'after'
    this.#world.trace.report(this.#site.name, '=== the rekey has resolved, and the old key is destroyed')
    this.inspectKeys()
  }

  /** Calls `rekey` in one process. Returns false if the call fails, or the process ends before its answer. */
  async #rekeyAt(process: RegionProcess): Promise<boolean> {
    const { time } = this.#world
    while (!process.opened) await time.sleep(POLL_MS)
    const { running, opened } = process
    let hasSucceeded: boolean | undefined
    running!.deliver(async () => {
      hasSucceeded = await this.#tryCall(process, 'rekey', () => opened.rekey(KEY_RINGS.during))
    })
    await time.until(() => hasSucceeded !== undefined || !running!.isAlive())
    return hasSucceeded === true
  }

  /** Records the shards that still need the destroyed key. */
  inspectKeys(): void {
    if (this.#rekeyStage !== 'after') return
    const storeName = this.#site.usedStores.at(-1)!
    const rowsOfShards = this.#site.locations.find((location) => location.containsStore(storeName))!.valuesIn(storeName)
    for (const [shard, rows] of rowsOfShards.entries())
      if (rows.some((row) => Buffer.from(row).includes(OLD_KEY_NAME)))
        this.oldKeys.push({ storeName, shard, at: this.#world.time.now })
  }

  /** Adds or removes the peer in every open process. Processes that start later do not have it. */
  changePeer(isAdded: boolean): void {
    // A paused process may get an earlier call last, so each call makes the latest change.
    this.#isPeerAdded = isAdded
    for (const process of this.#site.processes) process.call(() => void this.#changePeerAt(process, this.#isPeerAdded))
    if (!this.#isWatchingPeers) void this.#watchPeers()
  }

  async #changePeerAt(process: RegionProcess, isAdded: boolean): Promise<void> {
    const region = process.opened!
    const change: PeerChange = { isAdded, isDone: false, checkedReplicas: new WeakSet() }
    this.#peerChanges.set(region, change)
    const call = async () => (isAdded ? region.addPeer(TEST_PEER, null) : region.removePeer(TEST_PEER))
    change.isDone = await this.#tryCall(process, isAdded ? 'addPeer' : 'removePeer', call)
  }

  /** Polls the shards, until one serves with other peers than its process has confirmed. */
  async #watchPeers(): Promise<void> {
    const { time } = this.#world
    this.#isWatchingPeers = true
    while (this.missedPeers.length === 0) {
      await time.sleep(POLL_MS)
      for (const process of this.#site.processes) this.#inspectPeers(process)
    }
  }

  #inspectPeers({ name: process, opened }: RegionProcess): void {
    const change = opened && this.#peerChanges.get(opened)
    if (!change?.isDone) return
    const { isAdded, checkedReplicas } = change
    for (const [shard, replica] of opened!.replicas) {
      if (checkedReplicas.has(replica) || !opened!.runs(firstKeyOf(shard, opened!.roster.owners.length))) continue
      checkedReplicas.add(replica)
      // The replica must have a link to the peer exactly if the peer was added.
      if (TEST_PEER in replica.status().links !== isAdded)
        this.missedPeers.push({ process, shard, isAdded, at: this.#world.time.now })
    }
  }

  /** Adds listeners that throw. */
  addThrowingListeners(process: RegionProcess, events: readonly string[]): void {
    const throwingListener = () => {
      throw new ListenerError()
    }
    process.call(() => {
      const region = process.opened!
      void this.#tryCall(process, 'on', async () => events.map((name) => region.on(name as 'fault', throwingListener)))
    })
  }

  /** Makes an administrative call, and writes its result to the transcript. Returns false if the call fails. */
  async #tryCall(process: RegionProcess, name: string, call: () => Promise<unknown>): Promise<boolean> {
    try {
      await call()
      process.report(`${name} → ok`)
      return true
    } catch (error) {
      if (!isSojournError(error)) this.#world.unexpectedErrors.push(`${name} failed with ${(error as Error).stack}`)
      if (name === 'rekey') this.#rekeyFailure = String(error)
      process.report(`${name} → ${error}`)
      return false
    }
  }
}
