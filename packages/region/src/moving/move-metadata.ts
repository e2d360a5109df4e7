/**
 * The metadata that records a region's move to another location (ADR 52).
 *
 * Processes can crash at any step of a move, and the others must still agree on where the region is. So the entries
 * here are written with put-if-absent: the first writer decides, and everybody acts on the stored text. The *switch*,
 * at which the region changes its location, is one such write ({@link MoveMetadata.decideOutcome}).
 */
import { type Random, refuseOption, type SharedStorage, SojournError } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'

/** The decision to move. It is stored in the old location, and then copied to the new one. */
export interface Departure {
  /** The id of the attempt at the switch that has succeeded. */
  readonly attempt: string
  /** The id of the new location. */
  readonly to: string
  /** The name of the new location, for messages. */
  readonly placeName: string
  readonly shards: number
  /** True if the new shards are inside the same directory or database. */
  readonly isSplit: boolean
  /**
   * The time until which the old location is kept, in ms since the epoch. Set only if the new location can lose writes
   * in a failover.
   */
  readonly keptUntil?: number | undefined
}

/** A move's claim to the new location, which is stored there before anything is copied. */
export interface Reservation {
  /** The id of the new location. */
  readonly id: string
  /** The id of the old location. */
  readonly from: string
  /** The old location's `StorageLocation.identity`. A stored entry may lack it. */
  readonly source?: string | undefined
  /** The number of moves that the region will have made. */
  readonly moves: number
}

/** The stored keys of the metadata entries. */
export const METADATA_KEY = {
  /** A random id, which identifies a location however its address is spelled. */
  id: 'id',
  /** In the old location: the new one was reached once, so processes may now start while it is down. */
  leaving: 'leaving',
  /** In the old location: the {@link Departure}. */
  departure: 'moved',
  /** In the new location: the {@link Reservation}. */
  reservation: 'arrival',
  /** In the new location: every shard has a marker that keeps it from being opened before the switch. */
  shardsMarked: 'reserved',
  /** In the new location: a copy of the departure, written before the first call there. */
  arrivedBy: 'arrived',
  /** In the new location: an operator allows the old one to be erased early. */
  released: 'released',
  /** In the new location: the old one is erased. */
  cleared: 'cleared',
  /** The time at which a region was created empty, in milliseconds since 1970. See `empty-start.ts`. */
  createdEmpty: 'new',
} as const

/** The outcome of an attempt that has failed. That of a successful one is its departure. */
const STAYED = 'stayed'
const outcomeKey = (attempt: string): string => `outcome-${attempt}`
/**
 * Names the entry which says that a move was undone. Deleting its departure is not enough: the write of a process that
 * was killed during a network partition can reach the database afterwards, and store the departure again.
 */
const undoneKey = (attempt: string): string => `undone-${attempt}`

export const randomId = (random: Random): string => random.bytes(8).toHex()

/**
 * Parses a metadata entry, which must have the string `field`.
 * @throws STORE_CORRUPT
 */
const parseEntry = <T>(text: string | undefined, field: keyof T): T | undefined => {
  if (text === undefined) return undefined
  const value = tryParseJson(text) as T | undefined
  if (typeof value?.[field] !== 'string') throw new SojournError('STORE_CORRUPT', 'the metadata of a move is damaged')
  return value
}

const parseOutcome = (text: string | undefined) => parseEntry<Departure>(text === STAYED ? undefined : text, 'to')

/** All metadata entries of a location about moves. {@link METADATA_KEY} has their meanings. */
export type MoveState = Awaited<ReturnType<MoveMetadata['readAll']>>

/** The metadata of one location. Every method may throw STORE_FAILED. */
export class MoveMetadata {
  readonly #entries: SharedStorage['notes']

  constructor({ notes }: Pick<SharedStorage, 'notes'>) {
    this.#entries = notes
  }

  /**
   * Writes a metadata entry unless it exists, and returns its text.
   * @throws INVALID_OPTION if the engine cannot do this
   */
  async put(name: string, value: string | Departure | Reservation = ''): Promise<string> {
    if (!this.#entries?.claim) return refuseOption('location', 'its engine cannot move a region (`notes.claim`)')
    return this.#entries.claim(name, typeof value === 'string' ? value : JSON.stringify(value))
  }

  async has(name: string): Promise<boolean> {
    return (await this.#entries?.read(name)) !== undefined
  }

  /** Reads the departure from this location or, with `METADATA_KEY.arrivedBy`, the one that has led here. */
  async departure(name: 'moved' | 'arrived' = METADATA_KEY.departure): Promise<Departure | undefined> {
    const departure = parseEntry<Departure>(await this.#entries?.read(name), 'to')
    return departure && name === METADATA_KEY.departure && (await this.#isUndone(departure)) ? undefined : departure
  }

  /** Stores the departure from this location, unless it has one. The departure of an undone move is replaced. */
  async putDeparture(departure: Departure): Promise<void> {
    const text = JSON.stringify(departure)
    const storedText = await this.put(METADATA_KEY.departure, text)
    if (storedText === text) return
    const stored = tryParseJson(storedText) as Departure | undefined
    if (stored && (await this.#isUndone(stored))) await this.#entries!.write(METADATA_KEY.departure, text)
  }

  /** True if the move of a departure was undone, which is possible only if its old location was kept. */
  async #isUndone({ attempt, keptUntil }: Departure): Promise<boolean> {
    return keptUntil !== undefined && this.has(undoneKey(attempt))
  }

  /**
   * Reads this location's reservation.
   * @param proposal is stored first, unless the location is already reserved
   */
  async reservation(proposal?: Reservation): Promise<Reservation | undefined> {
    return parseEntry<Reservation>(
      await (proposal ? this.put(METADATA_KEY.reservation, proposal) : this.#entries?.read(METADATA_KEY.reservation)),
      'id',
    )
  }

  async readAll() {
    const [id, isLeaving, departure, reservation, arrivedBy, isReleased, isCleared] = await Promise.all([
      this.#entries?.read(METADATA_KEY.id),
      this.has(METADATA_KEY.leaving),
      this.departure(),
      this.reservation(),
      this.departure(METADATA_KEY.arrivedBy),
      this.has(METADATA_KEY.released),
      this.has(METADATA_KEY.cleared),
    ])
    return { id, isLeaving, departure, reservation, arrivedBy, isReleased, isCleared }
  }

  /**
   * The commit point of a move: proposes an outcome for an attempt, and returns the first one that was stored.
   * @param proposal undefined to propose that the region stays
   */
  async decideOutcome(attempt: string, proposal?: Departure): Promise<Departure | undefined> {
    return parseOutcome(await this.put(outcomeKey(attempt), proposal ?? STAYED))
  }

  /** True if a departure was decided in this very storage. One that was decided in a clone has no outcome here. */
  async hasDecided({ attempt }: Departure): Promise<boolean> {
    return parseOutcome(await this.#entries?.read(outcomeKey(attempt))) !== undefined
  }

  /** Chooses between erasing this location and returning to it. Returns false if the opposite was chosen first. */
  async decideFate({ attempt }: Departure, fate: 'erased' | 'undone'): Promise<boolean> {
    return (await this.put(`fate-${attempt}`, fate)) === fate
  }

  /**
   * Takes a departure back, so that the region is in this location again, with the sessions that it had at the switch.
   * Returns false if the location is no longer kept.
   */
  async undo(departure: Departure): Promise<boolean> {
    // A stored location may have been erased without a decided fate. The metadata entry of its first erased shard
    // shows that.
    if (departure.keptUntil === undefined || (await this.has('erased-0'))) return false
    if (!(await this.decideFate(departure, 'undone'))) return false
    // Sessions that were created since the switch are unknown here, which is no sign of a wrong location.
    await this.#entries!.write(METADATA_KEY.createdEmpty, undefined)
    await this.#entries!.write(outcomeKey(departure.attempt), STAYED)
    await this.#entries!.write(METADATA_KEY.departure, undefined)
    await this.put(undoneKey(departure.attempt))
    return true
  }
}

/**
 * @internal Lets the processes erase the old location now. Pass the storage of the new location.
 * @example await releaseOldLocation(region.storage)
 */
export const releaseOldLocation = async (storage: Pick<SharedStorage, 'notes'>): Promise<void> =>
  void (await new MoveMetadata(storage).put(METADATA_KEY.released))

/** The remedy for errors in which the new location has lost the state of the switch. */
export const UNDO_ADVICE =
  'If the region is lost there, stop its processes and run `sojourn move undo`, which returns to the sessions of the switch'

/** The error for a process that cannot follow the region. */
export const movedAwayError = ({ placeName, shards, isSplit }: Departure): SojournError =>
  new SojournError(
    'STORE_MOVED',
    isSplit
      ? `the region was split into ${shards} shards`
      : `the region has moved to ${placeName}, and cannot be opened here. Give that as location. To move it back, give that as movedFrom, and an empty location`,
  )
