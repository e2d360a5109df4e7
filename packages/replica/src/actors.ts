/**
 * Chooses the actor for the next change of a record. An *actor* is the author id under which a record's document (a
 * CRDT) numbers its changes. An *incarnation* is one run of a store, from open to close.
 *
 * If an actor used one number for two changes, the regions would differ for ever. So one actor for each region is not
 * enough: a restored disk has forgotten its last numbers. No actor is ever dropped from a record, because the
 * overwritten values of an old replica would then look new.
 */
import type { ActorId, Decision, LiveRecord, SessionKey } from '@sojourn/core/internal'
import { ByteReader, ByteWriter, frontierOf, KEY_BYTES } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Succession } from './peering/connecting/succession.js'

/** An actor has 32 hex digits. This many of them identify the incarnation, and the rest is a counter. */
const INCARNATION_DIGITS = 16

/** The maximum number of earlier incarnations whose actors may be reused. */
const MAX_INHERITED_INCARNATIONS = 32

/** The maximum number of retired actors to hand over. With more, the next incarnation starts with new actors. */
const MAX_RETIRED_ACTORS = 1_024

export const isSameIncarnation = (a: ActorId, b: ActorId): boolean => a.startsWith(b.slice(0, INCARNATION_DIGITS))

type ActorStore = Pick<RecordStore, 'actor' | 'inherited' | 'progress' | 'index' | 'whenJournaled'>

/**
 * Each incarnation writes to each record under its own actor. A record that was purged, corrupt or lost here and then
 * returns from a peer may lack some of our changes, whose numbers are already taken. Its actor is therefore retired and
 * a new one is created, so that no change number is used twice.
 *
 * A record lists every actor that has written to it. To keep records small, a region reuses the actors of its previous
 * incarnation once it is certain that the store was neither copied nor rolled back.
 */
export class Actors {
  readonly #store: ActorStore
  readonly #succession: Pick<Succession, 'isAlone' | 'isConfirmed'>
  #previousRunHadPeers = false
  /** This incarnation and the earlier ones whose actors may be reused, latest first. */
  readonly #incarnations: string[]
  #mintedCount = 0
  /** For each record that returned from a peer, our actor in it, which must not write again. */
  readonly #retired = new Map<SessionKey, ActorId>()

  constructor(store: ActorStore, succession: Pick<Succession, 'isAlone' | 'isConfirmed'>) {
    this.#store = store
    this.#succession = succession
    this.#incarnations = [store.actor.slice(0, INCARNATION_DIGITS)]
    if (store.inherited) this.#readHandover(new ByteReader(store.inherited, 'STORE_CORRUPT'))
  }

  #readHandover(reader: ByteReader): void {
    for (let count = reader.uint(); count > 0; count--) this.#incarnations.push(reader.hex(INCARNATION_DIGITS / 2))
    for (let count = reader.uint(); count > 0; count--)
      this.#retired.set(reader.hex(KEY_BYTES), reader.hex(INCARNATION_DIGITS))
    this.#previousRunHadPeers = reader.left > 0
  }

  /** Encodes the incarnations and retired actors, which the next incarnation needs. Undefined if there are too many. */
  encodeHandover(): Uint8Array | undefined {
    if (this.#retired.size > MAX_RETIRED_ACTORS) return undefined
    const incarnations = this.#incarnations.slice(0, this.#mayReuseActors ? MAX_INHERITED_INCARNATIONS : 1)
    const writer = new ByteWriter().uint(incarnations.length)
    for (const incarnation of incarnations) writer.hex(incarnation)
    writer.uint(this.#retired.size)
    for (const [key, actor] of this.#retired) writer.hex(key).hex(actor)
    // A trailing byte means that the region has had peers.
    if (!this.#hasAlwaysBeenAlone) writer.uint(1)
    return writer.finish()
  }

  /** True if no other region has ever received anything from this one. */
  get #hasAlwaysBeenAlone(): boolean {
    return this.#succession.isAlone && !this.#previousRunHadPeers && this.#store.progress.vector.length === 0
  }

  /** True if this store is known to have all changes that the actors of earlier incarnations made. */
  get #mayReuseActors(): boolean {
    return this.#hasAlwaysBeenAlone || this.#succession.isConfirmed
  }

  mint(): ActorId {
    return this.#incarnations[0] + (++this.#mintedCount).toString(16).padStart(32 - INCARNATION_DIGITS, '0')
  }

  /** Returns the actor for the next change of a record whose document lists `actors`. */
  actorFor(key: SessionKey, actors: Iterable<ActorId>): ActorId {
    const latest = this.#latestOwnActorIn(actors)
    if (latest === undefined || latest === this.#retired.get(key)) return this.mint()
    return latest.startsWith(this.#incarnations[0]!) || this.#mayReuseActors ? latest : this.mint()
  }

  /** Retires our actor in a record that arrived from a peer and did not exist here. */
  retireActorIn(key: SessionKey, actors: Iterable<ActorId>): void {
    const latest = this.#latestOwnActorIn(actors)
    if (latest !== undefined) this.#retired.set(key, latest)
  }

  /**
   * Retires our actor if a merge has added it to a record. We have then purged its changes, and more of them may return.
   */
  retireReturnedActor(key: SessionKey, before: LiveRecord, { next, item, change }: Decision): void {
    if (next?.kind !== 'live' || item?.type === 'lease') return
    if (change && this.#incarnationIndexOf(change.actor) < 0) return
    const latest = this.#latestOwnActorIn(frontierOf(next).seen.keys())
    if (latest !== undefined && !frontierOf(before).seen.has(latest)) this.#retired.set(key, latest)
  }

  /** Forgets the retired actor of a removed record, unless the record returned while its removal was being written. */
  onRecordRemoved(key: SessionKey): void {
    if (!this.#store.index.has(key) && !this.#store.whenJournaled(key)) this.#retired.delete(key)
  }

  /** Returns -1 for an actor that is not ours. */
  #incarnationIndexOf(actor: ActorId): number {
    return this.#incarnations.findIndex((incarnation) => actor.startsWith(incarnation))
  }

  /** Returns our most recent actor among `actors`: the last one of the latest incarnation. */
  #latestOwnActorIn(actors: Iterable<ActorId>): ActorId | undefined {
    let latest: ActorId | undefined
    let latestIndex = this.#incarnations.length
    for (const actor of actors) {
      const incarnationIndex = this.#incarnationIndexOf(actor)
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
