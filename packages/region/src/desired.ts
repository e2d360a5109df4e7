/**
 * Holds the peers, keys and isolation that the app has set at run time, and applies them to each shard that opens.
 *
 * The process keeps a desired state, because a call that acted only on the open shards would miss those that are paused
 * or changing their owner. A rekey must not miss one: the operator destroys the old key afterwards.
 */
import { isSojournError, SojournError, sleep } from '@sojourn/core/internal'
import { checkPeer, checkRekey, checkRemoval, type Encryption } from '@sojourn/replica'
import { fetchKeys, isKeyProvider } from './fetched-keys.js'
import type { Membership } from './membership.js'
import type { RegionSettings } from './options.js'
import type { OwnShard } from './shards/own-shard.js'
import { collectShardStatuses, needsRekey } from './status.js'

/** How often a rekey polls shards that are changing their owner, or that other processes rekey. */
const POLL_MS = 100
const MAX_REMOVED_PEERS = 64

export class DesiredSettings {
  isIsolated = false
  readonly #settings: RegionSettings
  readonly #onError: (error: unknown) => void
  /** The former peers that the app has named in `removePeer`. Only those are told that they were removed. */
  readonly #removedPeers = new Set<string>()
  #encryption: Encryption | undefined
  /** Each shard's re-encryption (*rekey*) since the last call of `Region.rekey`. Undefined before the first call. */
  #rekeys: WeakMap<OwnShard, Promise<boolean>> | undefined

  /** @param onError receives the error of a rekey that a newly opened shard continues */
  constructor(settings: RegionSettings, onError: (error: unknown) => void) {
    this.#onError = onError
    this.#settings = settings
    this.#encryption = settings.replica.encryption
  }

  /** The replica options for the next shard that opens. */
  get replicaOptions(): RegionSettings['replica'] {
    const { replica, remembered } = this.#settings
    return remembered.applyTo({ ...replica, encryption: this.#encryption })
  }

  /** @throws INVALID_OPTION */
  addPeer(region: string, url: string | null): void {
    const { secret = '', certificates } = this.#settings.links
    checkPeer({ region: this.#settings.region, secret, certificates }, region, url)
    const { remembered } = this.#settings
    remembered.setPeers({ ...remembered.peers, [region]: url })
    this.#removedPeers.delete(region)
  }

  /** Returns false if the region was not a peer. @throws INVALID_OPTION */
  removePeer(region: string): boolean {
    const { remembered, levels } = this.#settings
    const currentPeers = remembered.peers
    if (!Object.hasOwn(currentPeers, region)) return false
    checkRemoval({ ...levels, members: Object.keys(currentPeers).length + 1 })
    const { [region]: _, ...peers } = currentPeers
    remembered.setPeers(peers)
    this.#removedPeers.add(region)
    if (this.#removedPeers.size > MAX_REMOVED_PEERS)
      this.#removedPeers.delete(this.#removedPeers.values().next().value!)
    return true
  }

  /** Gives a shard the desired peers, keys and isolation. */
  apply(ownShard: OwnShard): void {
    const { replica } = ownShard
    const { peers = {}, encryption } = this.replicaOptions
    const status = replica.status()
    if (this.isIsolated) ownShard.setIsolated(true)
    for (const [region, url] of Object.entries(peers)) replica.addPeer(region, url)
    for (const peer of Object.keys(status.links))
      if (!Object.hasOwn(peers, peer)) replica.runtime.removePeer(peer, this.#removedPeers.has(peer))
    // The shard's previous owner has not finished a rekey, or never started one.
    if (needsRekey(status, encryption?.active) && this.#rekeys && !this.#rekeys.has(ownShard))
      this.#rekey(ownShard).catch(this.#onError)
  }

  /** Call it before the process joins, so that it gets no shard without its key. @throws ENCRYPTION_KEY */
  async fetchKeys(): Promise<void> {
    if (isKeyProvider(this.#encryption)) this.#encryption = await fetchKeys(this.#encryption, this.#settings.clock)
  }

  /** Changes nothing if it fails. @throws INVALID_OPTION, ENCRYPTION_KEY */
  async setKeys(encryption: Encryption | undefined): Promise<void> {
    checkRekey(this.#encryption !== undefined, encryption)
    if (encryption)
      this.#encryption = isKeyProvider(encryption) ? await fetchKeys(encryption, this.#settings.clock) : encryption
    this.#rekeys = new WeakMap()
  }

  /** Rekeys a shard once. Resolves to false if the shard stopped taking calls, so that the rekey must be repeated. */
  #rekey(ownShard: OwnShard): Promise<boolean> {
    const rekeys = this.#rekeys!
    const onInterrupted = (error: unknown) => {
      if (ownShard.isOpen) throw error
      return !rekeys.delete(ownShard)
    }
    const start = () => ownShard.replica.rekey(this.#encryption).then(() => true, onInterrupted)
    return rekeys.getOrInsertComputed(ownShard, start)
  }

  /**
   * Resolves when every shard has an owner, and is rekeyed if that owner has the new active key. So when the call
   * of the last process resolves, every shard is done, even one that changed its owner meanwhile.
   * @param currentMembership returns the current membership, or throws if the process has left the region
   */
  async waitForRekey(currentMembership: () => Membership): Promise<void> {
    const { clock, timeoutMs } = this.#settings
    for (; ; await sleep(clock, POLL_MS, true)) {
      const membership = currentMembership()
      const owned = membership.shards.all
      if ((await Promise.all(owned.map((ownShard) => !ownShard.isLeaving && this.#rekey(ownShard)))).includes(false))
        continue
      const askOwners = (request?: { call: string; args: unknown[] }) =>
        collectShardStatuses(membership, timeoutMs, request).catch((error: unknown) => {
          if (!isSojournError(error, 'SHARD_MOVED')) throw incompleteRekeyError(error)
        })
      const statuses = await askOwners()
      // Start over if the region has moved, or this process has gained a shard meanwhile.
      if (
        !statuses ||
        membership !== currentMembership() ||
        membership.shards.all.some((ownShard) => !owned.includes(ownShard))
      )
        continue
      const others = [...statuses].filter(([shard]) => !membership.shards.own(shard))
      for (const [shard, { encryption: { failure } = {} }] of others)
        if (failure !== undefined)
          throw incompleteRekeyError(
            new SojournError('STORE_FAILED', `the owner of shard ${shard} reports: ${failure}`),
          )
      const { active } = this.#encryption!
      // An owner that has restarted since the app called `rekey` there has forgotten that call, so ask it to resume.
      if (others.some(([, status]) => needsRekey(status, active)))
        await askOwners({ call: 'resumeRekey', args: [active] })
      else if (![...statuses.values()].some(({ encryption }) => encryption?.isRekeying)) return
    }
  }
}

const INCOMPLETE = 'the rekey is incomplete. Keep the old keys, and repeat it in every process'

const incompleteRekeyError = (cause: unknown): unknown =>
  isSojournError(cause) ? new SojournError(cause.code, `${INCOMPLETE}: ${cause.message}`, { cause }) : cause
