/**
 * Coordinates a split (an increase of the number of shards) with the other regions, which must all switch together. It
 * sends them this region's readiness, and reports which of them delay the split (ADR 53).
 */
import { type Clock, quoted } from '@sojourn/core/internal'
import type { RecordStore, StoreMove } from '@sojourn/store'
import type { Message } from '@sojourn/wire'
import { GracePeriod } from '../peering/grace-period.js'

/** The interface through which a shard takes part in the moves of its region. */
export interface MoveHost extends StoreMove {
  /** The number of times that the region has moved. */
  readonly moves: number
  /** Returns true while other regions may briefly have a different number of shards. */
  readonly isSplitting: () => boolean
  /** Called when a peer has announced its readiness. */
  readonly heard: () => void
}

type SplitMessage = Extract<Message, { type: 'split' }>

interface Link {
  can(capability: 'split'): boolean
  send(message: Message): void
}

export interface SplitGateOptions {
  readonly store: Pick<RecordStore, 'recovered'>
  readonly clock: Clock
  readonly peers: ReadonlyMap<string, unknown>
  readonly links: ReadonlyMap<string, Link>
  /** Undefined for a replica that is a whole region. */
  readonly move: MoveHost | undefined
}

export class SplitGate {
  readonly #options: SplitGateOptions
  readonly #gracePeriod: GracePeriod
  readonly #peerStates = new WeakMap<Link, SplitMessage>()
  /** The regions that refused a link during a split. A refusal is reported only if it outlasts the split. */
  readonly #unreportedRefusals = new Set<string>()
  #ownState: SplitMessage | undefined

  constructor(options: SplitGateOptions) {
    this.#options = options
    this.#gracePeriod = new GracePeriod(options)
  }

  /** Tells all peers how many shards this region wants, and whether it is ready to switch. */
  announce(shards: number, isReady: boolean): void {
    if (this.#ownState?.shards === shards && this.#ownState.isReady === isReady) return
    this.#ownState = { type: 'split', shards, isReady }
    for (const link of this.#options.links.values()) this.sendState(link)
  }

  sendState(link: Link): void {
    if (this.#ownState && link.can('split')) link.send(this.#ownState)
  }

  received(link: Link, message: SplitMessage): void {
    this.#peerStates.set(link, message)
    this.#options.move?.heard()
  }

  /** Returns the reasons why the region cannot switch to `shards` now. Only states from current links count. */
  obstacles(shards: number): string[] {
    const { peers, links } = this.#options
    const { reasonToWait } = this.#gracePeriod
    if (reasonToWait) return [reasonToWait]
    return [...peers.keys()].flatMap((region) => {
      const link = links.get(region)
      const peerState = link && this.#peerStates.get(link)
      if (link === undefined) return `${quoted(region)} is not linked`
      if (!link.can('split')) return `${quoted(region)} runs an earlier version, or has an earlier links.maxVersion`
      if (peerState?.shards !== shards) return `${quoted(region)} has not been restarted with shards: ${shards}`
      return peerState.isReady ? [] : `${quoted(region)} is not ready yet`
    })
  }

  /** Returns true if a link that was refused for a different number of shards should be reported. */
  shouldReportRefusal(region: string, isRepeated: boolean): boolean {
    if (!this.#options.move?.isSplitting()) return this.#unreportedRefusals.delete(region) || !isRepeated
    if (this.#options.peers.has(region)) this.#unreportedRefusals.add(region)
    return false
  }
}
