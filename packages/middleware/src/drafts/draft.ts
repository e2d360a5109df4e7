/**
 * A request's copy of its session's data. The app changes it through a session object, and the draft tells what has changed.
 *
 * It compares the object with the *base*: the snapshot of what the request has read or last written. A save sends only
 * the differences, so that concurrent requests merge. If the base were out of step with the writes, the next save would
 * add an increment or an array item twice.
 */
import {
  changedFields,
  type Data,
  differInText,
  type IsAssigned,
  JsonText,
  type Random,
  type Session,
  sameValue,
  slotsOf,
  type WholeSave,
} from '@sojourn/core/internal'
import { RequestUses } from './field-uses.js'
import type { CopyMode } from './plain.js'
import { refreshFields } from './refresh.js'
import { assignedBetween, firstDifference, NO_DATA, type Snapshot } from './snapshot.js'
import { asStored } from './stored-identities.js'
import { type Fields, inspecting, SessionWatcher } from './watched-fields.js'

/** The way in which a library's session objects correspond to stored data. */
export interface SessionFormat {
  /** True if the app gets the JSON form of dates and bytes. */
  readonly isJson: boolean
  /** True if the library keeps a `cookie` object in the data, which it builds anew for each request. */
  readonly hasCookieField: boolean
  /** Returns the part of stored data that belongs to the app. */
  appFieldsOf(data: Data): Data
  /** Copies a session object, in the form in which it is stored. */
  snapshotOf(session: object, base: Snapshot | undefined, mode: CopyMode): Snapshot
}

export class Draft {
  readonly #format: SessionFormat
  readonly #random: Random
  base = NO_DATA
  /** The fields that the request has used since it has read the session. */
  uses: RequestUses
  /** The base as it was read, and the session that had exactly this data. */
  #start: { readonly base: Snapshot; readonly read: Session | undefined } | undefined

  constructor(format: SessionFormat, random: Random) {
    this.#format = format
    this.#random = random
    this.uses = new RequestUses(random)
  }

  /** Starts from the data that the app's session object is built from, at the first read or at a reload. */
  startFrom(base: Snapshot, read: Session | undefined): void {
    this.base = base
    this.#start = { base, read }
    this.uses = new RequestUses(this.#random, read)
  }

  /** True if no write, by this request or any other, lies between the base and this state of the session. */
  isCurrent({ written }: Session): boolean {
    const start = this.#start
    return start?.base === this.base && !this.base.write && written !== undefined && written === start.read?.written
  }

  /** @param isStrict true for a save. @throws INVALID_DATA if that would lose a value */
  snapshotOf(session: object, isStrict = false): Snapshot {
    return this.#format.snapshotOf(session, this.base, { isJson: this.#format.isJson, isStrict })
  }

  /** True if a session object has exactly the fields and values of the base, in the same order. It copies nothing. */
  isUnchanged(session: object): boolean {
    return firstDifference(session, this.base.data) === undefined
  }

  /** True if a save would store other values than these. Unlike {@link isUnchanged}, it knows that `NaN` is saved as null. */
  hasChanges(session: object, saved = this.base.data): boolean {
    const { hasCookieField, appFieldsOf } = this.#format
    const key = firstDifference(session, saved, hasCookieField ? 'cookie' : undefined)
    if (key === undefined) return false
    const value = inspecting(() => (session as Fields)[key])
    const isScalar = typeof value === 'string' || Number.isFinite(value)
    if (isScalar && typeof value === typeof saved[key] && value !== saved[key]) return true
    if (differInText(slotsOf(saved)[key], JsonText.of(value))) return true
    return !sameValue(appFieldsOf(saved), appFieldsOf(this.snapshotOf(session).data))
  }

  /**
   * Brings the changes of other requests into a session object, and into the base.
   * @param dropsEdits true to count the object's unsaved edits as the data that was read, so that every difference looks
   * like another request's change
   * @returns false if this request and another one have changed the same field, which the next save must merge
   */
  refresh(session: Fields, found: Session, dropsEdits: boolean): boolean {
    // Usually, nobody else has had the lock since the read, and no field needs to be decoded.
    const isCurrent = !dropsEdits && this.isCurrent(found)
    const stored = isCurrent ? this.base.data : this.#withOwnCookie(found.data)
    const base = isCurrent ? this.base : this.#refreshFields(session, stored, dropsEdits)
    this.startFrom(base, found)
    SessionWatcher.of(session)?.reportTo(this.uses)
    if (base.data === stored) return true
    this.#start = undefined
    this.uses.markStale()
    return false
  }

  #refreshFields(session: Fields, stored: Data, dropsEdits: boolean): Snapshot {
    const { isJson } = this.#format
    const unsaved = dropsEdits ? this.#format.snapshotOf(session, undefined, { isJson }) : undefined
    const read = unsaved ? { ...unsaved, data: this.#withOwnCookie(unsaved.data) } : this.base
    return inspecting(() => refreshFields(session, read, stored, isJson))
  }

  /** Returns the app's fields of the data. A request keeps the `cookie` object that its library has given it. */
  #withOwnCookie(data: Data): Data {
    const cookie = this.#format.hasCookieField ? this.base.data.cookie : undefined
    return cookie ? { ...this.#format.appFieldsOf(data), cookie } : this.#format.appFieldsOf(data)
  }

  /** Makes a snapshot the base, after its write. */
  onWritten({ data, sources }: Snapshot, result: Session | undefined): void {
    this.base = { data, sources, write: result && { base: this.base, result } }
  }

  /** Brings the base and the uses up to date with the request's previous write. Most requests have none. */
  settle(): Snapshot {
    const { write, data } = this.base
    if (write === undefined) return this.base
    this.base = asStored(this.base)
    const edited = write.base === NO_DATA ? [] : changedFields(write.base.data, data)
    this.uses.afterWrite(write.result.written, edited, this.base.data === write.result.data)
    return this.base
  }

  /** Returns the base for a write to a copy of the session, in which the identities that were read mean nothing. */
  baseIn(copy: Session): Snapshot {
    return { ...this.base, write: { base: NO_DATA, result: copy } }
  }

  /** Returns the save from one snapshot to another. A `cookie` object that the library has rebuilt is no assignment. */
  saveBetween(base: Snapshot, next: Snapshot): WholeSave {
    const byReference = assignedBetween(base, next)
    const isAssigned = this.#format.hasCookieField ? ignoringPointer(byReference, '/cookie') : byReference
    return { base: base.data, next: next.data, isAssigned }
  }
}

/**
 * Wraps `isAssigned`, the test for objects that the app has replaced rather than edited in place, so that nothing at or
 * below the JSON pointer counts as assigned.
 */
const ignoringPointer = (isAssigned: IsAssigned, pointer: string): IsAssigned =>
  Object.assign(
    (current: object, previous: object, path: string) =>
      isAssigned(current, previous, path) && !`${path}/`.startsWith(`${pointer}/`),
    isAssigned,
  )
