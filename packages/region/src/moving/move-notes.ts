/** The notes by which places lead to each other, and by which a move is decided. Each is written once (ADR 52). */
import { type Random, refuseOption, type SharedStorage, SojournError } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'

type Noted = Pick<SharedStorage, 'notes'>

/** In the old place: the decision to move. */
export interface Departure {
  readonly attempt: string
  /** The id of the new place, and its name for people. */
  readonly to: string
  readonly placeName: string
  readonly shards: number
  /** True if the new place is inside the same location. */
  readonly isSplit: boolean
  /** Set if the new place can lose its last writes: the old one keeps its sessions until then. Milliseconds since 1970. */
  readonly keptUntil?: number | undefined
}

/** In the new place, before anything is copied to it. */
export interface Arrival {
  readonly id: string
  /** The id of the old place. */
  readonly from: string
  /** See `Place.identity`, of the old place. Earlier versions did not record it. */
  readonly source?: string | undefined
  /** How often the region will have moved. */
  readonly moves: number
}

export const NOTE = {
  /** A random name, by which a place is recognised however its location is spelt. */
  id: 'id',
  /** In the old place: a new one was reached once, so it may be away for a while now. */
  leaving: 'leaving',
  departure: 'moved',
  arrival: 'arrival',
  /** In the new place: all shards have their marks. */
  reserved: 'reserved',
  /** In the new place: the departure. It precedes the first call there. */
  arrived: 'arrived',
  /** In the new place: an operator has let the old one go early. */
  released: 'released',
  /** In the new place: the old one has no sessions any more. */
  cleared: 'cleared',
  /** The time at which a region was created empty, in milliseconds since 1970. See `empty-start.ts`. */
  createdEmpty: 'new',
} as const

const STAYED = 'stayed'
const outcomeNote = (attempt: string): string => `outcome-${attempt}`

export const randomId = (random: Random): string => Buffer.from(random.bytes(8)).toString('hex')

/** @throws INVALID_OPTION if the engine cannot decide a move; STORE_FAILED */
export const putIfAbsent = async ({ notes }: Noted, name: string, text = ''): Promise<string> =>
  notes?.claim ? notes.claim(name, text) : refuseOption('location', 'its engine cannot move a region (`notes.claim`)')

export const hasNote = async ({ notes }: Noted, name: string): Promise<boolean> =>
  (await notes?.read(name)) !== undefined

/** @throws STORE_CORRUPT */
const parsed = <T>(text: string | undefined, field: keyof T): T | undefined => {
  if (text === undefined) return undefined
  const value = jsonIn(text) as T | undefined
  if (typeof value?.[field] !== 'string') throw new SojournError('STORE_CORRUPT', 'the note of a move is damaged')
  return value
}

export const readDeparture = async ({ notes }: Noted): Promise<Departure | undefined> =>
  parsed<Departure>(await notes?.read(NOTE.departure), 'to')

export const readArrival = async ({ notes }: Noted): Promise<Arrival | undefined> =>
  parsed<Arrival>(await notes?.read(NOTE.arrival), 'id')

export type MoveNotes = Awaited<ReturnType<typeof readMoveNotes>>

/** Reads all notes of a location about moves. See {@link NOTE} for their meanings. */
export const readMoveNotes = async (storage: Noted) => {
  const [id, isLeaving, departure, arrival, arrived, isReleased, isCleared] = await Promise.all([
    storage.notes?.read(NOTE.id),
    hasNote(storage, NOTE.leaving),
    readDeparture(storage),
    readArrival(storage),
    storage.notes?.read(NOTE.arrived),
    hasNote(storage, NOTE.released),
    hasNote(storage, NOTE.cleared),
  ])
  return { id, isLeaving, departure, arrival, arrived: parsed<Departure>(arrived, 'to'), isReleased, isCleared }
}

export const ensureId = (storage: Noted, random: Random): Promise<string> =>
  putIfAbsent(storage, NOTE.id, randomId(random))

export const recordArrival = async (storage: Noted, arrival: Arrival): Promise<Arrival> =>
  parsed<Arrival>(await putIfAbsent(storage, NOTE.arrival, JSON.stringify(arrival)), 'id')!

export const noteDeparture = (storage: Noted, moved: Departure) =>
  putIfAbsent(storage, NOTE.departure, JSON.stringify(moved))
export const noteArrived = (storage: Noted, moved: Departure) =>
  putIfAbsent(storage, NOTE.arrived, JSON.stringify(moved))

const outcomeIn = (text: string | undefined): Departure | undefined =>
  text === STAYED ? undefined : parsed<Departure>(text, 'to')

/**
 * The point of commitment: proposes an outcome for an attempt, and returns the one that counts.
 * @param proposal undefined to stay
 */
export const decide = async (storage: Noted, attempt: string, proposal?: Departure): Promise<Departure | undefined> =>
  outcomeIn(await putIfAbsent(storage, outcomeNote(attempt), proposal ? JSON.stringify(proposal) : STAYED))

/** True if the region has left this very storage, and not a copy of it, in that attempt. */
export const hasLeftBy = async ({ notes }: Noted, { attempt }: Departure): Promise<boolean> =>
  outcomeIn(await notes?.read(outcomeNote(attempt))) !== undefined

/**
 * @internal Lets the processes erase the old place now, instead of keeping it. Give the storage of the new place.
 * @example await releaseOldPlace(region.storage)
 */
export const releaseOldLocation = async (storage: Noted): Promise<void> =>
  void (await putIfAbsent(storage, NOTE.released))

/** Decides between erasing an old place and returning to it. Returns false if the other was decided first. */
export const decideFate = async (storage: Noted, { attempt }: Departure, fate: 'erased' | 'undone'): Promise<boolean> =>
  (await putIfAbsent(storage, `fate-${attempt}`, fate)) === fate

/** Lets the region run in its old place again, as it was at the switch. Returns false if that is no longer kept. */
export const undoMove = async (storage: Noted, departure: Departure): Promise<boolean> => {
  // Earlier versions erase without deciding.
  if (departure.keptUntil === undefined || (await hasNote(storage, 'erased-0'))) return false
  if (!(await decideFate(storage, departure, 'undone'))) return false
  // Sessions that were created since the switch are unknown here, which is no sign of a wrong location.
  await storage.notes!.write(NOTE.createdEmpty, undefined)
  await storage.notes!.write(outcomeNote(departure.attempt), STAYED)
  await storage.notes!.write(NOTE.departure, undefined)
  return true
}

/** The remedy if the new place has lost what the switch gave it. */
export const UNDO =
  'If the region is lost there, stop its processes and run `sojourn move undo`, which returns to the sessions of the switch'

/** The error for a process that cannot follow. */
export const movedAway = ({ placeName, shards, isSplit }: Departure): SojournError =>
  new SojournError(
    'STORE_MOVED',
    isSplit
      ? `the region was split into ${shards} shards`
      : `the region has moved to ${placeName}, and cannot be opened here. Give that as location. To move it back, give that as movedFrom, and an empty location`,
  )
