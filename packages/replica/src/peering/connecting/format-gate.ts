/**
 * Switches a store to the newest format once all regions, and all processes of this region, can read it (ADR 48).
 *
 * Each side of a link announces its current format and the latest one that it allows. A replica switches when all its
 * peers are linked and allow the newest format. It also follows a peer that has already switched, unless something
 * prevents that, in which case it refuses the link. So a store never receives records in a later format than its own.
 *
 * A new store does not wait for peers that are absent: it may be the first region of its cluster.
 */
import { FORMATS, quoted, SojournError, Task, warnOnce } from '@sojourn/core/internal'
import {
  type Agreement,
  LINK_DIALECT,
  type Message,
  type ProtocolOffer,
  protocolOfferOf,
  type ReplicaStatus,
} from '@sojourn/wire'
import type { ReplicaContext } from '../../context.js'
import type { PeerLink } from '../peer.js'
import { GracePeriod } from './grace-period.js'

/** The first version of the link protocol whose builds read the newest format. */
const MIN_LINK_VERSION = LINK_DIALECT.capabilities.format
const CHECK_INTERVAL_MS = 1_000

/** The part of `SyncTracker` that is needed here. */
interface GateSyncTracker {
  readonly hasMetNobody: boolean
}

export class FormatGate {
  readonly #context: ReplicaContext
  readonly #syncTracker: GateSyncTracker
  readonly #task: Task
  /** The latest format that the peer of a link allows. */
  readonly #allowedByPeer = new WeakMap<PeerLink, number>()
  /** The last announcement that was sent on each link. */
  readonly #announced = new WeakMap<PeerLink, string>()
  readonly #gracePeriod: GracePeriod
  /** True from the switch until the journal has it. Until then, a crash or a new owner would undo the switch. */
  #isSwitchUnsaved = false
  #saving: Promise<void> | undefined

  constructor(context: ReplicaContext, syncTracker: GateSyncTracker) {
    this.#context = context
    this.#syncTracker = syncTracker
    this.#task = new Task(context.clock)
    this.#gracePeriod = new GracePeriod(context)
  }

  get #hasNewestFormat(): boolean {
    return this.#context.store.format.current === FORMATS.newest
  }

  /** The protocol versions to offer on a new link. With the newest format, earlier versions are refused. */
  get protocolOffer(): ProtocolOffer {
    const { protocolOffer } = this.#context.settings
    if (!this.#hasNewestFormat) return protocolOffer
    const offer = protocolOffer.max < MIN_LINK_VERSION ? protocolOfferOf(LINK_DIALECT) : protocolOffer
    return { ...offer, min: MIN_LINK_VERSION }
  }

  get status(): NonNullable<ReplicaStatus['format']> {
    if (this.#isSwitchUnsaved) return { current: FORMATS.first, reasons: ['the switch is not stored yet'] }
    return { current: this.#context.store.format.current, reasons: this.#hasNewestFormat ? [] : this.#obstacles }
  }

  /** The option that prevents the switch, with its value. */
  get #blockingOption(): string | undefined {
    const { maxFormat = FORMATS.split, protocolOffer } = this.#context.settings
    if (maxFormat < FORMATS.newest) return `maxFormat is ${maxFormat}`
    return protocolOffer.max < MIN_LINK_VERSION ? `links.maxVersion is ${protocolOffer.max}` : undefined
  }

  get #ownObstacle(): string | undefined {
    return this.#blockingOption ?? this.#context.settings.formatHost?.obstacle()
  }

  /** Returns why a peer prevents the switch. Undefined if it allows it, or has not announced its format yet. */
  #obstacleAt(link: PeerLink): string | undefined {
    const name = quoted(link.peer.region)
    if (!link.can('format')) return `${name} runs an earlier version, or has an earlier links.maxVersion`
    const hasOlderFormat = (this.#allowedByPeer.get(link) ?? FORMATS.newest) < FORMATS.newest
    return hasOlderFormat ? `${name} has a lower maxFormat, or a process of an earlier version` : undefined
  }

  /** True if the store is new, and has stopped waiting for its peers, none of which has answered. */
  get #beginsAlone(): boolean {
    return this.#context.store.recovered.head === 0 && this.#syncTracker.hasMetNobody
  }

  /** The reasons why the store cannot switch yet: one in this region, or otherwise one for each peer that blocks it. */
  get #obstacles(): string[] {
    const { settings, links } = this.#context
    const { reasonToWait } = this.#gracePeriod
    const ownObstacle = this.#ownObstacle ?? reasonToWait
    if (ownObstacle) return [ownObstacle]
    if (this.#beginsAlone) return []
    return [...settings.peers.keys()].flatMap((region) => {
      const link = links.get(region)
      const hasAnnounced = link !== undefined && this.#allowedByPeer.has(link)
      return (link && this.#obstacleAt(link)) ?? (hasAnnounced ? [] : `${quoted(region)} is not linked`)
    })
  }

  /** Starts checking. If the store can switch without any peer, resolves when that switch is stored. */
  async start(): Promise<void> {
    const { formatHost, region } = this.#context.settings
    const blockingOption = this.#blockingOption
    if (this.#hasNewestFormat) {
      formatHost?.reached()
      const text = `${blockingOption}, but ${quoted(region)} has format ${FORMATS.newest} already, and keeps it. Only a backup from before leads back`
      if (blockingOption) warnOnce('SOJOURN_FORMAT', text)
    } else if (blockingOption === undefined) {
      this.#task.every(CHECK_INTERVAL_MS, () => (this.#isSwitchUnsaved ? this.#saveSwitch() : this.#switchIfAllowed()))
      this.#switchIfAllowed()
      await this.#saving
    }
  }

  /**
   * Checks a completed handshake.
   * @throws LINK_VERSION if the store has switched meanwhile and the peer is too old
   */
  checkAgreement({ capabilities }: Agreement): void {
    const { region } = this.#context.settings
    if (this.#hasNewestFormat && !capabilities.includes('format'))
      throw new SojournError('LINK_VERSION', `${quoted(region)} has switched to format ${FORMATS.newest}`)
  }

  /**
   * Handles a peer's announcement.
   * @throws LINK_VERSION if the peer has a format that this store must not adopt
   */
  received(link: PeerLink, { current, allowed }: Extract<Message, { type: 'format' }>): void {
    this.#allowedByPeer.set(link, Math.max(current, allowed))
    if (current > this.#context.store.format.current) this.#followPeer(current)
    else this.#switchIfAllowed()
  }

  /**
   * Adopts the later format of a peer.
   * @throws LINK_VERSION if this region or another linked peer cannot read it
   */
  #followPeer(peerFormat: number): void {
    const { links } = this.#context
    const { region } = this.#context.settings
    const obstacle =
      peerFormat > FORMATS.newest
        ? 'it needs an upgrade'
        : (this.#ownObstacle ?? [...links].map((link) => this.#obstacleAt(link)).find(Boolean))
    if (obstacle) throw new SojournError('LINK_VERSION', `${quoted(region)} takes no format ${peerFormat}: ${obstacle}`)
    this.#switch()
  }

  #switchIfAllowed(): void {
    const { links } = this.#context
    if (this.#hasNewestFormat || this.#task.isClosed) return
    if (this.#obstacles.length === 0) this.#switch()
    else for (const link of links) this.announce(link)
  }

  #switch(): void {
    const { store, links, settings } = this.#context
    if (this.#beginsAlone) {
      const peers = [...settings.peers.keys()].map(quoted).join(', ')
      const text = `${quoted(settings.region)} has never reached its peers (${peers}), and begins without their sessions. If they have any, keep users away until a link is live`
      warnOnce('SOJOURN_BEGINS_ALONE', text)
    }
    store.format.raise(FORMATS.newest)
    for (const link of links) this.announce(link)
    this.#isSwitchUnsaved = true
    this.#saveSwitch()
    settings.formatHost?.reached()
  }

  /** Appends a journal entry, since every entry names the format. If that fails, the next check tries again. */
  #saveSwitch(): void {
    const onSaved = () => {
      this.#isSwitchUnsaved = false
      this.close()
    }
    this.#saving = this.#context.store.annotations.write().then(onSaved, () => {})
  }

  /** Announces the format if it has changed. On a new link, call it before the link sends anything else. */
  announce(link: PeerLink): void {
    const { current } = this.#context.store.format
    const allowed = this.#ownObstacle ? current : FORMATS.newest
    const announcement = `${current} ${allowed}`
    if (!link.can('format') || this.#announced.get(link) === announcement) return
    this.#announced.set(link, announcement)
    link.send({ type: 'format', current, allowed })
  }

  close(): void {
    void this.#task.close()
  }
}
