/**
 * The notes that record a region's move to another location (ADR 52). A *note* is a small named text in the storage,
 * written here with put-if-absent, so the first writer decides. The *switch* is the moment at which the move commits.
 */
import { type Random, refuseOption, type SharedStorage, SojournError } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'

/** The decision to move, which is stored in the old location. `attempt` is the id of the switch that succeeded. */
export interface Departure {
  readonly attempt: string
  /** The id of the new location. `placeName`, a stored key, is its name for messages. */
  readonly to: string
  readonly placeName: string
  readonly shards: number
  /** True if the new shards are inside the same directory or database. */
  readonly isSplit: boolean
  /** Set if the new location can lose writes in a failover: the old one is kept until then (ms since the epoch). */
  readonly keptUntil?: number | undefined
}

/** The reservation of the new location, which is stored there before anything is copied. */
export interface Arrival {
  readonly id: string
  /** The id of the old location. */
  readonly from: string
  /** The old location's `StorageLocation.identity`. Earlier versions did not record it. */
  readonly source?: string | undefined
  /** The number of moves that the region will have made. */
  readonly moves: number
}

export const NOTE = {
  /** A random id, which identifies a location however its address is spelled. */
  id: 'id',
  /** In the old location: the new one was reached once, so processes may now start while it is down. */
  leaving: 'leaving',
  departure: 'moved',
  arrival: 'arrival',
  /** In the new location: every shard has a marker that keeps it from being opened before the switch. */
  reserved: 'reserved',
  /** In the new location: a copy of the departure, written before the first call there. */
  arrived: 'arrived',
  /** In the new location: an operator allows the old one to be erased early. */
  released: 'released',
  /** In the new location: the old one is erased. */
  cleared: 'cleared',
  /** The time at which a region was created empty, in milliseconds since 1970. See `empty-start.ts`. */
  createdEmpty: 'new',
} as const

const STAYED = 'stayed'
const outcomeNoteName = (attempt: string): string => `outcome-${attempt}`

export const randomId = (random: Random): string => Buffer.from(random.bytes(8)).toString('hex')

/** Parses a note, which must have the string `field`. @throws STORE_CORRUPT */
const parseNote = <T>(text: string | undefined, field: keyof T): T | undefined => {
  if (text === undefined) return undefined
  const value = tryParseJson(text) as T | undefined
  if (typeof value?.[field] !== 'string') throw new SojournError('STORE_CORRUPT', 'the note of a move is damaged')
  return value
}

const parseOutcome = (text: string | undefined) => parseNote<Departure>(text === STAYED ? undefined : text, 'to')

/** All that a location has noted about moves. See {@link NOTE} for the meanings. */
export type MoveState = Awaited<ReturnType<MoveNotes['readAll']>>

/** The notes of one location. Every method may throw STORE_FAILED. */
export class MoveNotes {
  readonly #notes: SharedStorage['notes']

  constructor({ notes }: Pick<SharedStorage, 'notes'>) {
    this.#notes = notes
  }

  /** Writes a note unless it exists, and returns its text. @throws INVALID_OPTION if the engine cannot do this */
  async put(name: string, value: string | Departure | Arrival = ''): Promise<string> {
    if (!this.#notes?.claim) return refuseOption('location', 'its engine cannot move a region (`notes.claim`)')
    return this.#notes.claim(name, typeof value === 'string' ? value : JSON.stringify(value))
  }

  async has(name: string): Promise<boolean> {
    return (await this.#notes?.read(name)) !== undefined
  }

  async departure(name: 'moved' | 'arrived' = NOTE.departure): Promise<Departure | undefined> {
    return parseNote<Departure>(await this.#notes?.read(name), 'to')
  }

  /** @param proposal is stored first, unless the location is already reserved */
  async arrival(proposal?: Arrival): Promise<Arrival | undefined> {
    return parseNote<Arrival>(
      await (proposal ? this.put(NOTE.arrival, proposal) : this.#notes?.read(NOTE.arrival)),
      'id',
    )
  }

  async readAll() {
    const [id, isLeaving, departure, arrival, arrived, isReleased, isCleared] = await Promise.all([
      this.#notes?.read(NOTE.id),
      this.has(NOTE.leaving),
      this.departure(),
      this.arrival(),
      this.departure(NOTE.arrived),
      this.has(NOTE.released),
      this.has(NOTE.cleared),
    ])
    return { id, isLeaving, departure, arrival, arrived, isReleased, isCleared }
  }

  /**
   * The commit point of a move: proposes an outcome for an attempt, and returns the first one that was stored.
   * @param proposal undefined to propose that the region stays
   */
  async decideOutcome(attempt: string, proposal?: Departure): Promise<Departure | undefined> {
    return parseOutcome(await this.put(outcomeNoteName(attempt), proposal ?? STAYED))
  }

  /** True if the departure was decided in this very storage, and not in a copy of it. */
  async hasDecided({ attempt }: Departure): Promise<boolean> {
    return parseOutcome(await this.#notes?.read(outcomeNoteName(attempt))) !== undefined
  }

  /** Chooses between erasing this location and returning to it. Returns false if the opposite was chosen first. */
  async decideFate({ attempt }: Departure, fate: 'erased' | 'undone'): Promise<boolean> {
    return (await this.put(`fate-${attempt}`, fate)) === fate
  }

  /** Returns the region to this location, in the state of the switch. False if the location is not kept. */
  async undo(departure: Departure): Promise<boolean> {
    // Earlier versions erase without calling `decideFate`.
    if (departure.keptUntil === undefined || (await this.has('erased-0'))) return false
    if (!(await this.decideFate(departure, 'undone'))) return false
    // Sessions that were created since the switch are unknown here, which is no sign of a wrong location.
    await this.#notes!.write(NOTE.createdEmpty, undefined)
    await this.#notes!.write(outcomeNoteName(departure.attempt), STAYED)
    await this.#notes!.write(NOTE.departure, undefined)
    return true
  }
}

/**
 * @internal Lets the processes erase the old location now. Pass the storage of the new location.
 * @example await releaseOldLocation(region.storage)
 */
export const releaseOldLocation = async (storage: Pick<SharedStorage, 'notes'>): Promise<void> =>
  void (await new MoveNotes(storage).put(NOTE.released))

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
