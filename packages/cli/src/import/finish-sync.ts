/**
 * Implements `sojourn import --finish`, which does for every session what a request with `syncWith` does for one.
 * Afterwards, Sojourn has all changes and logouts of the old instances.
 *
 * The app keeps running, so the order matters. The copies are listed before the source is read, and a copy that a request
 * has synced since then is left alone. The source is read twice, because nothing may be written before it is clear that
 * this is the right source.
 */
import {
  exactDuration,
  isSojournError,
  type Session,
  type SessionApi,
  type SessionKey,
  sameValue,
  sessionKey,
} from '@sojourn/core/internal'
import {
  boundToUser,
  createCopy,
  isAttached,
  isEntryAhead,
  markerOf,
  overwriteCopy,
  type SyncMarker,
  versionOfEntry,
  withMarker,
} from '@sojourn/middleware'
import { EXIT } from '../exit-codes.js'
import { usageError } from '../flags/flags.js'
import { formatMegabytes } from '../terminal/counted.js'
import { type Output, printable } from '../terminal/output.js'
import {
  bytesOf,
  checkedBytesOf,
  findingLines,
  forEachConcurrently,
  type ImportOptions,
  type ImportTally,
  tallySessions,
} from './import-sessions.js'
import type { ImportedSession } from './imported-session.js'
import { MemoryBudget } from './memory-budget.js'
import type { ForeignSession, ImportSource } from './source.js'

export interface FinishOptions extends ImportOptions {
  readonly isDryRun: boolean
  /** The most sessions that may be ended. Default: half of those that depend on the source. */
  readonly maxRemoved: number | undefined
  /** For a file: the time at which its export began, in ms since the epoch. Copies that are newer are left alone. */
  readonly exportedAt: number | undefined
}

/** `changed`: an old instance had changed it. `ended`: it has ended in Sojourn, and stays so. */
type Outcome = 'imported' | 'changed' | 'existing' | 'ended'

/** A copy is renewed only if its entry lives longer by more than this, because stores round to seconds. */
const EXPIRY_TOLERANCE_MS = 2_000

export class SyncFinish {
  readonly #openSource: () => Promise<ImportSource>
  readonly #sessions: SessionApi
  readonly #options: FinishOptions
  readonly #out: Output
  readonly #budget: MemoryBudget
  /** The marker of each live session at the start. It takes about 200 bytes for each session of the region. */
  readonly #markers = new Map<SessionKey, SyncMarker>()
  /** The sessions that end with their entry, and whose entry has not been seen. */
  readonly #missing = new Set<SessionKey>()
  #sourceName: string | undefined

  constructor(openSource: () => Promise<ImportSource>, sessions: SessionApi, options: FinishOptions, out: Output) {
    this.#openSource = openSource
    this.#sessions = sessions
    this.#options = options
    this.#out = out
    this.#budget = new MemoryBudget(options.availableBytes)
  }

  /** @returns the exit code @throws INVALID_OPTION if the source lacks too many sessions; STORE_FAILED if they do not fit */
  async run(): Promise<number> {
    const { isDryRun } = this.#options
    await this.#listCopies()
    const attached = [...this.#missing]
    const forecast = await this.#readSource('compared', async (session) => this.#forecast(session))
    const attachedCount = attached.length - this.#spareOtherStores(attached)
    const objection = this.#objectionTo(attachedCount, forecast)
    if (objection && !isDryRun) throw usageError('maxRemoved', `${objection}. Nothing was written`)
    const { neededBytes } = this.#budget
    if (!isDryRun) this.#budget.check(`They need about ${formatMegabytes(neededBytes)}. Nothing was written`)
    const objections = [objection, this.#budget.objection].filter((text) => text !== undefined)
    for (const text of objections) this.#out.notice(text)
    const tally = isDryRun ? forecast : await this.#readSource('synced', (session) => this.#sync(session))
    const removed = isDryRun ? this.#missing.size : await this.#endMissing()
    const { counts, ...findings } = tally
    this.#out.result({ dryRun: isDryRun, ...counts, removed, ...findings, ...(isDryRun && { neededBytes }) }, () =>
      [
        ...(isDryRun ? ['Nothing was written. Without --dry-run:'] : []),
        `imported: ${counts.imported}`,
        `updated, because an old instance has changed them: ${counts.changed}`,
        `ended, because they are gone from the source: ${removed}`,
        `up to date: ${counts.existing}`,
        ...(isDryRun ? [this.#budget.summary] : []),
        ...findingLines(tally),
      ].join('\n'),
    )
    return counts.failed > 0 || objections.length > 0 ? EXIT.negative : EXIT.ok
  }

  async #listCopies(): Promise<void> {
    const progress = this.#out.progress()
    for await (const { handle: key, data } of this.#sessions.sessions()) {
      const marker = markerOf(data)
      this.#markers.set(key, marker)
      if (isAttached(marker) && !this.#isAfterExport(marker)) this.#missing.add(key)
      progress.report(() => `${this.#markers.size} sessions of Sojourn listed`)
    }
    if (this.#markers.size === 0)
      this.#out.notice('Sojourn has no sessions here. If your app has users, check --location or --url')
  }

  #isAfterExport({ sojournSyncedAt = 0 }: SyncMarker): boolean {
    return sojournSyncedAt >= (this.#options.exportedAt ?? Number.POSITIVE_INFINITY)
  }

  async #readSource(
    verb: string,
    handle: (session: ImportedSession) => Promise<Outcome>,
  ): Promise<ImportTally<Outcome>> {
    const tally = {
      counts: { imported: 0, changed: 0, existing: 0, ended: 0, expired: 0, failed: 0 },
      problems: [],
      retypedFields: [],
    }
    // An entry that cannot be imported is still there, so its user has not logged out.
    const onFailed = ({ id }: ForeignSession) => typeof id === 'string' && this.#missing.delete(sessionKey(id))
    const onExpired = (session: ImportedSession) => this.#spareIfRenewable(session)
    const source = await this.#openSource()
    this.#sourceName = source.name
    await tallySessions(source, tally, { ...this.#options, out: this.#out, verb, onFailed, onExpired }, handle).finally(
      source.close,
    )
    return tally
  }

  /**
   * Keeps the copy of a row that has expired only since its export, because its user may have renewed it. A copy that
   * lacks the row's changes has had no request, so that session has really expired.
   */
  #spareIfRenewable({ id, data, remainingMs }: ImportedSession): void {
    const { exportedAt = Number.POSITIVE_INFINITY, clock } = this.#options
    const marker = this.#markers.get(sessionKey(id))
    if (marker && clock.now() + remainingMs! > exportedAt && !this.#isStale(marker, data))
      this.#missing.delete(sessionKey(id))
  }

  /** Notes that the source has a session, and returns what the second pass will do with it. */
  #forecast({ id, data }: ImportedSession): Outcome {
    this.#missing.delete(sessionKey(id))
    const marker = this.#markers.get(sessionKey(id))
    if (marker !== undefined) return this.#isStale(marker, data) ? 'changed' : 'existing'
    const { isDryRun, limits, availableBytes } = this.#options
    if (isDryRun || availableBytes !== undefined) {
      const marked = this.#marked(data)
      this.#budget.add(isDryRun ? checkedBytesOf(marked, limits) : bytesOf(marked))
    }
    return 'imported'
  }

  #marked(data: ImportedSession['data']): ImportedSession['data'] {
    return withMarker(data, Math.floor(this.#options.clock.now()), this.#sourceName)
  }

  #isStale(marker: SyncMarker, entry: ImportedSession['data']): boolean {
    return !this.#isAfterExport(marker) && isEntryAhead(marker, versionOfEntry(entry))
  }

  /**
   * Keeps the sessions of other prefixes or tables from being ended, and returns their number. An app may know this
   * source by another name, as with a client's `keyPrefix`, so the name of each copy that was found counts as its own.
   */
  #spareOtherStores(attached: readonly SessionKey[]): number {
    const nameOf = (key: SessionKey) => this.#markers.get(key)!.sojournSource
    const own = attached.filter((key) => !this.#missing.has(key) || nameOf(key) === this.#sourceName)
    // A source that no session comes from is probably mistyped, and must meet the objection.
    if (own.length === 0) return 0
    const ownNames = new Set([undefined, ...own.map(nameOf)])
    const others = attached.filter((key) => !ownNames.has(nameOf(key)))
    for (const key of others) this.#missing.delete(key)
    for (const name of new Set(others.map(nameOf)))
      this.#out.notice(
        `Sessions from the prefix, table or collection ${printable(name!)} are left alone. Run this command for that one, too`,
      )
    return others.length
  }

  /** Returns the reason to doubt that this is the app's previous store, if there is one. */
  #objectionTo(attachedCount: number, { counts }: ImportTally<Outcome>): string | undefined {
    const { size } = this.#missing
    if (size <= (this.#options.maxRemoved ?? attachedCount / 2)) return undefined
    const total = counts.imported + counts.changed + counts.existing
    return `the source has ${total} live sessions, and lacks ${size} of the ${attachedCount} that Sojourn has from it. Check its address, and the prefix, table or collection. If these sessions have really ended, add --max-removed ${size}`
  }

  async #sync(session: ImportedSession): Promise<Outcome> {
    const { id, data, subject, remainingMs } = session
    const sessions = this.#sessions
    const lifetimeMs = remainingMs ?? this.#options.idleTimeout
    const idleTimeout = lifetimeMs && Math.ceil(lifetimeMs)
    const marked = this.#marked(data)
    try {
      const found = await sessions.get(id, { read: 'local' })
      if (found && !sameValue(markerOf(found.data), this.#markers.get(found.handle))) return 'existing'
      const copy = found ?? (await createCopy(sessions, marked, { id, subject, idleTimeout }))
      const isStale = this.#isStale(markerOf(copy.data), data)
      const current = isStale
        ? await overwriteCopy(sessions, copy, marked, idleTimeout)
        : await this.#extend(copy, session)
      // An old instance may have logged a user in without changing the id.
      if (isStale && subject !== undefined) await boundToUser(current, sessions, { subject: () => subject })
      if (!found) return 'imported'
      return isStale ? 'changed' : 'existing'
    } catch (error) {
      // In each of these cases, a request has come first.
      if (isSojournError(error, 'SESSION_EXISTS')) return error.state === 'live' ? 'existing' : 'ended'
      if (isSojournError(error, 'SESSION_NOT_FOUND')) return 'ended'
      if (isSojournError(error, 'SESSION_CHANGED')) return 'existing'
      throw error
    }
  }

  /** Gives a copy the renewals that only its entry has had. */
  async #extend(copy: Session, { remainingMs = 0 }: ImportedSession): Promise<Session | undefined> {
    if (this.#options.clock.now() + remainingMs <= copy.expiresAt + EXPIRY_TOLERANCE_MS) return copy
    return this.#sessions.touch(copy.id, { idleTimeout: exactDuration(Math.ceil(remainingMs)), write: 'local' })
  }

  /** Ends the sessions whose entries are gone, and returns their number. */
  async #endMissing(): Promise<number> {
    const progress = this.#out.progress()
    let count = 0
    await forEachConcurrently(this.#missing, async (handle) => {
      const { ended } = await this.#sessions.endHandle(handle, { reason: 'logout', write: 'local' })
      count += ended
      progress.report(() => `${count} of ${this.#missing.size} sessions ended`)
    })
    return count
  }
}
