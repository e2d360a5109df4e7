/**
 * Tells the operator that a region starts empty, unless its peers fill it, and warns if users then arrive with unknown
 * cookies: its location may be wrong.
 *
 * An unknown cookie is normally just an expired session. But while no session of a new region has expired yet, it must
 * come from another store. A metadata entry tells all processes that the region is still new.
 */
import { deferred, isSojournError, quoted, type SharedStorage, sessionKey, sleep } from '@sojourn/core/internal'
import { METADATA_KEY } from './moving/move-metadata.js'
import type { RegionOptions } from './options.generated.js'
import type { RegionSettings } from './options.js'
import type { Region } from './region.js'

const DAY_MS = 86_400_000
/** Another process writes the metadata entry, so it may be missing for this long after a start. */
const METADATA_DELAY_MS = 5_000
/** An app may read an id and then create the session under it. It gets this much time to do so. */
const CREATE_DELAY_MS = 1_000

/** A new region with peers checks this often, and this many times, whether it has got their sessions. */
const SYNC_POLL_MS = 1_000
const MAX_SYNC_POLLS = 10

/** Matches the ids that Sojourn generates. */
const SOJOURN_ID = /^[\w-]{22}\.[\w-]{22}$/
/** Matches the session ids of other libraries, but not keys with a prefix such as `cache:`, which are not cookies. */
const FOREIGN_ID = /^[\w-]{20,64}$/

const ADVICE = 'If its location has changed, open an empty one with movedFrom set to the previous location'

/** True if an empty region is no surprise, as in tests. */
export const isEmptyStartExpected = (options: RegionOptions): boolean =>
  options.expectEmpty === true || options.movedFrom !== undefined || process.env.NODE_ENV === 'test'

export class EmptyStart {
  readonly #settings: RegionSettings
  readonly #printNotice: (text: string) => void
  readonly #openedAt: number
  /** Undefined while the region opens, and once nothing is left to report. */
  #region: Region | undefined
  readonly #opened = deferred<Region>()
  #isChecking = false
  /** True if the app has created a session under an id that it did not find, so that such misses are normal. */
  #appCreatesMissingIds = false

  constructor(settings: RegionSettings, print = (text: string) => console.error(`sojourn: ${text}`)) {
    this.#settings = settings
    this.#printNotice = print
    this.#openedAt = settings.clock.monotonic()
  }

  /** Announces the new region. Called in the process that creates the first shard. */
  async announce({ notes, leaseMs }: SharedStorage): Promise<void> {
    const { region, location, replica, clock } = this.#settings
    // A database's address is not printed, because it contains a password.
    const text = `the region ${quoted(region)} is new, and starts empty in ${leaseMs ? 'its database' : location.pathOrUrl}`
    if (Object.keys(replica.peers ?? {}).length > 0) return this.#announceUnlessFilled(text)
    this.#printNotice(text)
    await notes?.write(METADATA_KEY.createdEmpty, String(clock.now()))
  }

  /** An empty start is normal if a peer has the sessions. Otherwise, all regions may have lost their disks. */
  async #announceUnlessFilled(text: string): Promise<void> {
    const region = await this.#opened.promise
    try {
      for (let polls = 0; polls < MAX_SYNC_POLLS; polls++) {
        await sleep(this.#settings.clock, SYNC_POLL_MS)
        if (await region.isCaughtUp()) break
      }
      if ((await region.count()) === 0) this.#printNotice(`${text}. Its peers have sent no sessions`)
    } catch (error) {
      if (!isSojournError(error)) throw error
      // After any other error, the region has closed, or the app's own calls report it.
      if (error.code === 'UNAVAILABLE') this.#printNotice(`${text}. It has no link to get sessions from a peer`)
    }
  }

  watch(region: Region): void {
    this.#region = region
    this.#opened.resolve(region)
    region.on('expired', this.expectMisses)
  }

  /** Called when a session has expired, or comes from another store, where others may have expired. */
  readonly expectMisses = (): void => void this.#stopWatching().catch(() => {})

  /** Stops watching in all processes, by deleting the metadata entry. Returns false if another process was faster. */
  async #stopWatching(): Promise<boolean> {
    const notes = this.#region?.off('expired', this.expectMisses).storage.notes
    this.#region = undefined
    if ((await notes?.read(METADATA_KEY.createdEmpty)) === undefined) return false
    await notes!.write(METADATA_KEY.createdEmpty, undefined)
    return true
  }

  /** Called when a read finds no record. Checks one id at a time. */
  onMiss(id: string): void {
    const region = this.#region
    if (region === undefined || this.#isChecking) return
    const isSojournId = SOJOURN_ID.test(id)
    if (!isSojournId && (this.#appCreatesMissingIds || !FOREIGN_ID.test(id))) return
    this.#isChecking = true
    this.#check(region, isSojournId ? undefined : sessionKey(id))
      // If the storage fails, the app's own calls report it.
      .catch(() => {})
      .then(() => {
        this.#isChecking = false
      })
  }

  /** Warns if the region is young and has no peers, unless the app soon creates the session `foreignHandle` itself. */
  async #check(region: Region, foreignHandle: string | undefined): Promise<void> {
    const { clock, lifetimes } = this.#settings
    const createdAtText = await region.storage.notes?.read(METADATA_KEY.createdEmpty)
    if (createdAtText === undefined && clock.monotonic() < this.#openedAt + METADATA_DELAY_MS) return
    const isRegionYoung = clock.now() - Number(createdAtText) < Math.min(lifetimes.current.idleTimeoutMs, DAY_MS)
    const hasNoPeers = Object.keys(region.peers).length === 0
    if (isRegionYoung && hasNoPeers && foreignHandle !== undefined) {
      await sleep(clock, CREATE_DELAY_MS)
      this.#appCreatesMissingIds = await region.isLive(foreignHandle)
      if (this.#appCreatesMissingIds) return
    }
    if (!(await this.#stopWatching()) || !isRegionYoung || !hasNoPeers) return
    const text = `users arrive with cookies that the new region ${quoted(region.region)} does not know, and are logged out`
    process.emitWarning(`${text}. ${ADVICE}`, { type: 'SojournWarning', code: 'SOJOURN_UNKNOWN_COOKIES' })
  }
}
