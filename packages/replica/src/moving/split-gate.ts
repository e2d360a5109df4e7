/** Tells linked regions whether this one is ready for more shards, and finds those that delay the split (ADR 53). */
import { type Clock, quoted } from '@sojourn/core/internal'
import type { RecordStore, StoreMove } from '@sojourn/store'
import type { Message } from '@sojourn/wire'
import { GracePeriod } from '../peering/grace-period.js'

/** The link between a shard and the moves of its region. */
export interface MoveHost extends StoreMove {
  /** How often the region has moved. */
  readonly moves: number
  /** True while other regions may briefly have another number of shards. */
  readonly isSplitting: () => boolean
  /** Called when a peer has reported its state. */
  readonly heard: () => void
}

type Split = Extract<Message, { type: 'split' }>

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
  readonly #company: GracePeriod
  readonly #theirs = new WeakMap<Link, Split>()
  /** Regions whose refusal was not reported, because a split explained it. */
  readonly #excused = new Set<string>()
  #own: Split | undefined

  constructor(options: SplitGateOptions) {
    this.#options = options
    this.#company = new GracePeriod(options)
  }

  /** @param shards the number that this region wants */
  tell(shards: number, isReady: boolean): void {
    if (this.#own?.shards === shards && this.#own.isReady === isReady) return
    this.#own = { type: 'split', shards, isReady }
    for (const link of this.#options.links.values()) this.greet(link)
  }

  greet(link: Link): void {
    if (this.#own && link.can('split')) link.send(this.#own)
  }

  received(link: Link, message: Split): void {
    this.#theirs.set(link, message)
    this.#options.move?.heard()
  }

  /** The reasons why the region cannot switch to so many shards now. Only current links count. */
  obstacles(shards: number): string[] {
    const { peers, links } = this.#options
    const { wait } = this.#company
    if (wait) return [wait]
    return [...peers.keys()].flatMap((region) => {
      const link = links.get(region)
      const theirs = link && this.#theirs.get(link)
      if (link === undefined) return `${quoted(region)} is not linked`
      if (!link.can('split')) return `${quoted(region)} runs an earlier version, or has an earlier links.maxVersion`
      if (theirs?.shards !== shards) return `${quoted(region)} has not been restarted with shards: ${shards}`
      return theirs.isReady ? [] : `${quoted(region)} is not ready yet`
    })
  }

  /** True if a refusal because of another number of shards is to be reported. */
  reports(region: string, isRepeated: boolean): boolean {
    if (!this.#options.move?.isSplitting()) return this.#excused.delete(region) || !isRepeated
    if (this.#options.peers.has(region)) this.#excused.add(region)
    return false
  }
}
