/**
 * Chooses the actor for the next change of a record. An *actor* is the author id under which a document numbers its
 * changes, and an *incarnation* is one run of a store, from open to close.
 */
import type { ActorId, SessionKey } from '@sojourn/core/internal'
import { ByteReader, ByteWriter, KEY_BYTES } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Succession } from './peering/succession.js'

/** The first hex digits of an actor identify the incarnation, and the rest is a counter. */
const INCARNATION_DIGITS = 16

/** The maximum number of earlier incarnations whose actors may be reused. */
const MAX_INHERITED = 32

/** The maximum number of retired actors to hand over. With more, the next incarnation starts with new actors. */
const MAX_RETIRED = 1_024

/** The part of the store that actors need. */
type Store = Pick<RecordStore, 'actor' | 'inherited' | 'progress' | 'index' | 'whenJournaled'>

/**
 * Each incarnation writes to each record under its own actor. A record that was purged, corrupt or lost here and then
 * returns from a peer may lack some of our changes, whose numbers are already taken. Its actor is therefore retired and
 * a new one is created, so that no change number is used twice.
 *
 * A record lists every actor that has written to it. To keep records small, a region reuses the actors of its previous
 * incarnation once it is certain that the store was neither copied nor rolled back (ADR 4).
 */
export class Actors {
  readonly #store: Store
  readonly #succession: Pick<Succession, 'isAlone' | 'isConfirmed'>
  /** True if the previous incarnation had peers. */
  #hadPeers = false
  /** This incarnation and the earlier ones whose actors may be reused, latest first. */
  readonly #incarnations: string[]
  #mintedCount = 0
  /** For each record that returned from a peer, our actor in it, which must not write again. */
  readonly #retired = new Map<SessionKey, ActorId>()

  constructor(store: Store, succession: Pick<Succession, 'isAlone' | 'isConfirmed'>) {
    this.#store = store
    this.#succession = succession
    this.#incarnations = [store.actor.slice(0, INCARNATION_DIGITS)]
    if (store.inherited) this.#inherit(new ByteReader(store.inherited, 'STORE_CORRUPT'))
  }

  #inherit(reader: ByteReader): void {
    for (let count = reader.uint(); count > 0; count--) this.#incarnations.push(reader.hex(INCARNATION_DIGITS / 2))
    for (let count = reader.uint(); count > 0; count--)
      this.#retired.set(reader.hex(KEY_BYTES), reader.hex(INCARNATION_DIGITS))
    this.#hadPeers = reader.left > 0
  }

  /** Encodes the state that the next incarnation needs to reuse our actors. Returns undefined if it is too large. */
  encodeHandover(): Uint8Array | undefined {
    if (this.#retired.size > MAX_RETIRED) return undefined
    const incarnations = this.#incarnations.slice(0, this.#mayInherit ? MAX_INHERITED : 1)
    const out = new ByteWriter().uint(incarnations.length)
    for (const incarnation of incarnations) out.hex(incarnation)
    out.uint(this.#retired.size)
    for (const [key, actor] of this.#retired) out.hex(key).hex(actor)
    // This flag is written only for a region with peers.
    if (!this.#hasAlwaysBeenAlone) out.uint(1)
    return out.finish()
  }

  /** True if no other region has ever received anything from this one. */
  get #hasAlwaysBeenAlone(): boolean {
    return this.#succession.isAlone && !this.#hadPeers && this.#store.progress.vector.length === 0
  }

  /** True if this store is known to have all changes that the actors of earlier incarnations made. */
  get #mayInherit(): boolean {
    return this.#hasAlwaysBeenAlone || this.#succession.isConfirmed
  }

  /** Creates an actor that has never written. */
  mint(): ActorId {
    return this.#incarnations[0] + (++this.#mintedCount).toString(16).padStart(32 - INCARNATION_DIGITS, '0')
  }

  /** Returns the actor for the next change of a record whose document lists `actors`. */
  actorFor(key: SessionKey, actors: Iterable<ActorId>): ActorId {
    const latest = this.#latestOwnActorIn(actors)
    if (latest === undefined || latest === this.#retired.get(key)) return this.mint()
    return latest.startsWith(this.#incarnations[0]!) || this.#mayInherit ? latest : this.mint()
  }

  /** Retires our actor in a record that arrived from a peer and did not exist here. */
  retireActorIn(key: SessionKey, actors: Iterable<ActorId>): void {
    const latest = this.#latestOwnActorIn(actors)
    if (latest !== undefined) this.#retired.set(key, latest)
  }

  /** Forgets the retired actor of a removed record, unless the record returned while its removal was being written. */
  onRecordRemoved(key: SessionKey): void {
    if (!this.#store.index.has(key) && !this.#store.whenJournaled(key)) this.#retired.delete(key)
  }

  /** Returns our most recent actor among `actors`: the last one of the latest incarnation. */
  #latestOwnActorIn(actors: Iterable<ActorId>): ActorId | undefined {
    let latest: ActorId | undefined
    let latestIndex = this.#incarnations.length
    for (const actor of actors) {
      const incarnationIndex = this.#incarnations.findIndex((incarnation) => actor.startsWith(incarnation))
      if (
        incarnationIndex < 0 ||
        incarnationIndex > latestIndex ||
        (incarnationIndex === latestIndex && actor < latest!)
      )
        continue
      latest = actor
      latestIndex = incarnationIndex
    }
    return latest
  }
}
