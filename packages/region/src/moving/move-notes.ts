/**
 * The notes that record a region's move to another location (ADR 52). A *note* is a small named text in the storage,
 * written here with put-if-absent, so the first writer decides. The *switch* is the moment at which the move commits.
 */
import { type Random, refuseOption, type SharedStorage, SojournError } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'

type Notes = Pick<SharedStorage, 'notes'>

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

/** Returns the text that the note has afterwards. @throws INVALID_OPTION if the engine cannot do this; STORE_FAILED */
export const putIfAbsent = async ({ notes }: Notes, name: string, text = ''): Promise<string> =>
  notes?.claim ? notes.claim(name, text) : refuseOption('location', 'its engine cannot move a region (`notes.claim`)')

export const hasNote = async ({ notes }: Notes, name: string): Promise<boolean> =>
  (await notes?.read(name)) !== undefined

/** Parses a note, which must have the string `field`. @throws STORE_CORRUPT */
const parseNote = <T>(text: string | undefined, field: keyof T): T | undefined => {
  if (text === undefined) return undefined
  const value = tryParseJson(text) as T | undefined
  if (typeof value?.[field] !== 'string') throw new SojournError('STORE_CORRUPT', 'the note of a move is damaged')
  return value
}

export const readDeparture = async ({ notes }: Notes): Promise<Departure | undefined> =>
  parseNote<Departure>(await notes?.read(NOTE.departure), 'to')

export const readArrival = async ({ notes }: Notes): Promise<Arrival | undefined> =>
  parseNote<Arrival>(await notes?.read(NOTE.arrival), 'id')

export type MoveNotes = Awaited<ReturnType<typeof readMoveNotes>>

/** Reads all notes of a location about moves. See {@link NOTE} for their meanings. */
export const readMoveNotes = async (storage: Notes) => {
  const [id, isLeaving, departure, arrival, arrived, isReleased, isCleared] = await Promise.all([
    storage.notes?.read(NOTE.id),
    hasNote(storage, NOTE.leaving),
    readDeparture(storage),
    readArrival(storage),
    storage.notes?.read(NOTE.arrived),
    hasNote(storage, NOTE.released),
    hasNote(storage, NOTE.cleared),
  ])
  return { id, isLeaving, departure, arrival, arrived: parseNote<Departure>(arrived, 'to'), isReleased, isCleared }
}

export const ensureId = (storage: Notes, random: Random): Promise<string> =>
  putIfAbsent(storage, NOTE.id, randomId(random))

export const recordArrival = async (storage: Notes, arrival: Arrival): Promise<Arrival> =>
  parseNote<Arrival>(await putIfAbsent(storage, NOTE.arrival, JSON.stringify(arrival)), 'id')!

export const noteDeparture = (storage: Notes, departure: Departure) =>
  putIfAbsent(storage, NOTE.departure, JSON.stringify(departure))
export const noteArrived = (storage: Notes, departure: Departure) =>
  putIfAbsent(storage, NOTE.arrived, JSON.stringify(departure))

const parseOutcome = (text: string | undefined): Departure | undefined =>
  text === STAYED ? undefined : parseNote<Departure>(text, 'to')

/**
 * The commit point of a move: proposes an outcome for an attempt, and returns the first one that was stored.
 * @param proposal undefined to propose that the region stays
 */
export const decideOutcome = async (
  storage: Notes,
  attempt: string,
  proposal?: Departure,
): Promise<Departure | undefined> =>
  parseOutcome(await putIfAbsent(storage, outcomeNoteName(attempt), proposal ? JSON.stringify(proposal) : STAYED))

/** True if the departure was decided in this very storage, and not in a copy of it. */
export const hasDepartedBy = async ({ notes }: Notes, { attempt }: Departure): Promise<boolean> =>
  parseOutcome(await notes?.read(outcomeNoteName(attempt))) !== undefined

/**
 * @internal Lets the processes erase the old location now. Pass the storage of the new location.
 * @example await releaseOldLocation(region.storage)
 */
export const releaseOldLocation = async (storage: Notes): Promise<void> =>
  void (await putIfAbsent(storage, NOTE.released))

/** Chooses between erasing the old location and returning to it. Returns false if the opposite was chosen first. */
export const decideEraseOrUndo = async (
  storage: Notes,
  { attempt }: Departure,
  fate: 'erased' | 'undone',
): Promise<boolean> => (await putIfAbsent(storage, `fate-${attempt}`, fate)) === fate

/** Returns the region to its old location, in the state of the switch. False if that location is not kept. */
export const undoMove = async (storage: Notes, departure: Departure): Promise<boolean> => {
  // Earlier versions erase without calling `decideEraseOrUndo`.
  if (departure.keptUntil === undefined || (await hasNote(storage, 'erased-0'))) return false
  if (!(await decideEraseOrUndo(storage, departure, 'undone'))) return false
  // Sessions that were created since the switch are unknown here, which is no sign of a wrong location.
  await storage.notes!.write(NOTE.createdEmpty, undefined)
  await storage.notes!.write(outcomeNoteName(departure.attempt), STAYED)
  await storage.notes!.write(NOTE.departure, undefined)
  return true
}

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
