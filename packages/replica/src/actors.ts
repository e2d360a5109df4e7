/** Chooses the actor that writes the next change of a record. */
import type { ActorId, SessionKey } from '@sojourn/core/internal'
import { ByteReader, ByteWriter, KEY_BYTES } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Succession } from './peering/succession.js'

/** The first hex digits of an actor name the incarnation; the rest is a number. */
const INCARNATION_DIGITS = 16

/** The limit of earlier incarnations whose actors may continue. */
const MAX_INHERITED = 32

/**
 * The limit of retired actors that are handed to the next incarnation. If there are more, it starts with new actors.
 */
const MAX_BURNT = 1_024

/** The part of the store that actors need. */
type Store = Pick<RecordStore, 'actor' | 'inherited' | 'progress' | 'index' | 'written'>

/**
 * Each incarnation writes to each record under its own actor: half incarnation, half number. A record that was purged,
 * corrupt or lost here and returns from a peer may lack some of our changes, whose numbers are taken. So a new actor
 * writes to it, and no number is used twice.
 *
 * A record names every actor that has written to it. To keep records small, a region that opens its store as the last
 * incarnation left it continues that incarnation's actors, once it is certain that nobody else has used them (ADR 4).
 */
export class Actors {
  readonly #store: Store
  readonly #succession: Pick<Succession, 'isAlone' | 'isClear'>
  /** True if the previous incarnation had peers. */
  #hadPeers = false
  /** This incarnation and those whose actors may continue, the latest first. */
  readonly #incarnations: string[]
  #minted = 0
  /** Retired actors, by record: the record returned from a peer with this actor of ours, which must not continue. */
  readonly #burnt = new Map<SessionKey, ActorId>()

  constructor(store: Store, succession: Pick<Succession, 'isAlone' | 'isClear'>) {
    this.#store = store
    this.#succession = succession
    this.#incarnations = [store.actor.slice(0, INCARNATION_DIGITS)]
    if (store.inherited) this.#inherit(new ByteReader(store.inherited, 'STORE_CORRUPT'))
  }

  #inherit(from: ByteReader): void {
    for (let count = from.uint(); count > 0; count--) this.#incarnations.push(from.hex(INCARNATION_DIGITS / 2))
    for (let count = from.uint(); count > 0; count--) this.#burnt.set(from.hex(KEY_BYTES), from.hex(INCARNATION_DIGITS))
    this.#hadPeers = from.left > 0
  }

  /** The state that the next incarnation needs to continue our actors. */
  handover(): Uint8Array | undefined {
    if (this.#burnt.size > MAX_BURNT) return undefined
    const incarnations = this.#incarnations.slice(0, this.#mayInherit ? MAX_INHERITED : 1)
    const out = new ByteWriter().uint(incarnations.length)
    for (const incarnation of incarnations) out.hex(incarnation)
    out.uint(this.#burnt.size)
    for (const [key, actor] of this.#burnt) out.hex(key).hex(actor)
    // This flag is written only for a region with peers.
    if (!this.#isSole) out.uint(1)
    return out.finish()
  }

  /** True if no other region has ever received anything from this one. */
  get #isSole(): boolean {
    return this.#succession.isAlone && !this.#hadPeers && this.#store.progress.vector.length === 0
  }

  /** True if all changes by earlier incarnations' actors are known to be here. */
  get #mayInherit(): boolean {
    return this.#isSole || this.#succession.isClear
  }

  /** Creates an actor that has never written. */
  mint(): ActorId {
    return this.#incarnations[0] + (++this.#minted).toString(16).padStart(32 - INCARNATION_DIGITS, '0')
  }

  /** The actor for the next change of a record, whose document names `actors`. */
  for(key: SessionKey, actors: Iterable<ActorId>): ActorId {
    const latest = this.#latestIn(actors)
    if (latest === undefined || latest === this.#burnt.get(key)) return this.mint()
    return latest.startsWith(this.#incarnations[0]!) || this.#mayInherit ? latest : this.mint()
  }

  /** Called when a record arrives that was not here. */
  arrived(key: SessionKey, actors: Iterable<ActorId>): void {
    const latest = this.#latestIn(actors)
    if (latest !== undefined) this.#burnt.set(key, latest)
  }

  /** Called when a record was removed. It may have returned before the journal had the removal. */
  removed(key: SessionKey): void {
    if (!this.#store.index.has(key) && !this.#store.written(key)) this.#burnt.delete(key)
  }

  /** The last actor of the latest incarnation among those that have written. */
  #latestIn(actors: Iterable<ActorId>): ActorId | undefined {
    let latest: ActorId | undefined
    let age = this.#incarnations.length
    for (const actor of actors) {
      const at = this.#incarnations.findIndex((incarnation) => actor.startsWith(incarnation))
      if (at < 0 || at > age || (at === age && actor < latest!)) continue
      latest = actor
      age = at
    }
    return latest
  }
}
