/** Holds the peers and encryption keys that the app has set at run time, and applies them to each shard that opens. */
import { isSojournError, SojournError, sleep } from '@sojourn/core/internal'
import { checkPeer, checkRekey, checkRemoval, type Encryption } from '@sojourn/replica'
import type { Membership } from './membership.js'
import type { RegionSettings } from './options.js'
import type { OwnShard } from './shards/own-shard.js'
import { statusesIn } from './status.js'

/** How often a rekey polls shards that are changing their owner, or that other processes rekey. */
const POLL_MS = 100

export class Desired {
  /** The replica options for the next shard that opens. */
  replica: RegionSettings['replica']
  readonly #settings: RegionSettings
  /** The rekey of each shard since the last call of `Region.rekey`. Undefined before the first call. */
  #rekeys: WeakMap<OwnShard, Promise<boolean>> | undefined

  constructor(settings: RegionSettings) {
    this.#settings = settings
    this.replica = settings.replica
  }

  /** @throws INVALID_OPTION */
  addPeer(region: string, url: string | null): void {
    const { secret = '', certificates } = this.#settings.links
    checkPeer({ region: this.#settings.region, secret, certificates }, region, url)
    this.replica = { ...this.replica, peers: { ...this.replica.peers, [region]: url } }
  }

  /** Returns false if the region was not a peer. @throws INVALID_OPTION */
  removePeer(region: string): boolean {
    const { peers: known = {} } = this.replica
    if (!Object.hasOwn(known, region)) return false
    checkRemoval({ ...this.#settings.levels, members: Object.keys(known).length + 1 })
    const { [region]: _, ...peers } = known
    this.replica = { ...this.replica, peers }
    return true
  }

  /** Gives a shard the desired peers and keys. @param failed receives the error of a rekey that this call starts */
  apply(own: OwnShard, failed: (error: unknown) => void): void {
    const { replica } = own
    const { peers = {} } = this.replica
    const { links, encryption } = replica.status()
    for (const [region, url] of Object.entries(peers)) replica.addPeer(region, url)
    for (const known of Object.keys(links)) if (!Object.hasOwn(peers, known)) replica.removePeer(known)
    // The shard's previous owner has not finished a rekey, or never started one.
    const hasOldKeys = encryption && (encryption.dataKeys > 1 || encryption.ringKeys[0] !== encryption.active)
    if (hasOldKeys && this.#rekeys && !this.#rekeys.has(own)) this.#rekey(own).catch(failed)
  }

  /** @throws INVALID_OPTION */
  setKeys(encryption: Encryption | undefined): void {
    checkRekey(this.replica.encryption !== undefined, encryption)
    if (encryption !== undefined) this.replica = { ...this.replica, encryption }
    this.#rekeys = new WeakMap()
  }

  /**
   * Resolves to false if the shard stopped taking calls meanwhile. This process or the next owner then starts again.
   */
  #rekey(own: OwnShard): Promise<boolean> {
    const rekeys = this.#rekeys!
    const interrupted = (error: unknown) => {
      if (own.isOpen) throw error
      return !rekeys.delete(own)
    }
    if (!rekeys.has(own))
      rekeys.set(
        own,
        own.replica.rekey(this.replica.encryption).then(() => true, interrupted),
      )
    return rekeys.get(own)!
  }

  /**
   * Resolves when every shard has an owner, this process's shards are rekeyed, and no other rekey is running. So when
   * the call of the last process resolves, every shard is done, even one that changed its owner meanwhile.
   * @param current returns the current membership, or throws if the process has left the region
   */
  async rekeyed(current: () => Membership): Promise<void> {
    const { clock, timeoutMs } = this.#settings
    for (; ; await sleep(clock, POLL_MS, true)) {
      const membership = current()
      const owned = membership.shards.all
      if ((await Promise.all(owned.map((own) => !own.isLeaving && this.#rekey(own)))).includes(false)) continue
      const statuses = await statusesIn(membership, timeoutMs).catch((error: unknown) => {
        if (!isSojournError(error, 'SHARD_MOVED')) throw incomplete(error)
      })
      if (!statuses || membership !== current() || membership.shards.all.some((own) => !owned.includes(own))) continue
      for (const [shard, { encryption }] of statuses)
        if (encryption?.failure !== undefined && !membership.shards.own(shard))
          throw incomplete(
            new SojournError('STORE_FAILED', `the owner of shard ${shard} reports: ${encryption.failure}`),
          )
      if (![...statuses.values()].some(({ encryption }) => encryption?.isRekeying)) return
    }
  }
}

const incomplete = (cause: unknown): unknown =>
  isSojournError(cause)
    ? new SojournError(
        cause.code,
        `the rekey is incomplete. Keep the old keys, and repeat it in every process: ${cause.message}`,
        { cause },
      )
    : cause
