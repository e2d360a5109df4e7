/**
 * Reads single sessions: from the local store, from a quorum of regions, or after a given write (the `after` option,
 * which provides read-your-writes across regions).
 */
import type { MaybePromise, ReadOptions, Session, SessionKey } from '@sojourn/core/internal'
import { callerOf, parseWritePosition, quorumUnmet, regionsNeeded, verdictOf } from '@sojourn/core/internal'
import { callTimeoutMs } from '../options.js'
import type { Runtime } from '../runtime.js'
import type { Commits } from './commits.js'
import { fetchWithCutoffs } from './cutoff-records.js'
import { type HashedId, hashId } from './id-cache.js'

export class Reads {
  readonly #runtime: Runtime
  readonly #commits: Commits

  constructor(runtime: Runtime, commits: Commits) {
    this.#runtime = runtime
    this.#commits = commits
  }

  get<T extends object>(id: string, options: ReadOptions | undefined): MaybePromise<Session<T> | undefined> {
    const { ids, order } = this.#commits
    const cached = ids.get(id)
    const resolved = cached ?? hashId(id)
    // A quorum read asks the peers anyway, so only a local read needs the catch-up lookup.
    if ((options?.read ?? this.#runtime.settings.read) === 'local')
      this.#commits.fetchIfCatchingUp(resolved.key, options)
    const session = order.runInOrder(resolved.key, () => this.#read<T>(id, resolved, options))
    // An asynchronous read leaves the record in memory, so the next read will cache the id.
    if (cached === undefined && session !== undefined && !(session instanceof Promise)) ids.add(id, resolved)
    return session
  }

  isLive(key: SessionKey): MaybePromise<boolean> {
    this.#commits.fetchIfCatchingUp(key)
    return this.#commits.order.runInOrder(key, () => this.#commits.isLive(key))
  }

  #read<T extends object>(
    id: string,
    resolved: HashedId,
    options: ReadOptions | undefined,
  ): MaybePromise<Session<T> | undefined> {
    const { settings } = this.#runtime
    const level = options?.read ?? settings.read
    const need = level === 'local' ? 1 : regionsNeeded(level, settings.members, 'read')
    if (need === 1 && options?.after === undefined) return this.#commits.readSession<T>(id, resolved)
    return this.#fetchFromRegions(resolved.key, need, options).then(() => this.#commits.readSession<T>(id, resolved))
  }

  /** Waits until this region has the data of `need` regions, and the write that `after` names. */
  async #fetchFromRegions(key: SessionKey, need: number, options: ReadOptions | undefined): Promise<void> {
    if (need > 1)
      await fetchWithCutoffs(this.#runtime.store, key, (recordKey) => this.#readQuorum(recordKey, need, options))
    if (options?.after !== undefined) await this.#awaitWrite(key, options.after, options)
  }

  /** Merges the copies of a record from `need` regions. @throws QUORUM_UNMET, STORE_FENCED */
  async #readQuorum(key: SessionKey, need: number, options: ReadOptions | undefined): Promise<void> {
    const { settings, clock, reads, links } = this.#runtime
    const deadline = clock.monotonic() + callTimeoutMs(settings, options?.timeout)
    for (;;) {
      if (links.firstLinks.expectsMoreLinks(need - 1)) await links.firstLinks.waitForLinks(need - 1, deadline)
      const timeoutMs = Math.max(0, deadline - clock.monotonic())
      const tally = await reads.askRegions(key, need, timeoutMs, callerOf(options))
      if (verdictOf(tally) === 'met') return
      // Retry, because a first link may be replaced at once when both sides dial.
      const mayRetry =
        links.firstLinks.expectsMoreLinks(need - 1) && clock.monotonic() < deadline && !this.#runtime.fenced
      if (!mayRetry) throw this.#runtime.fenced ?? quorumUnmet(tally, false)
    }
  }

  /**
   * Fetches the write that `after` names if it is not here yet. Returns once its region has responded, all regions have
   * responded, or the write has arrived through replication.
   */
  async #awaitWrite(key: SessionKey, after: string, options: ReadOptions): Promise<void> {
    const { settings, clock, reads, progress, store, links } = this.#runtime
    const { feed, sequence } = parseWritePosition(after)
    // The write may come from this run of the store, from an earlier run (`lineage`), or from a peer.
    const inheritedThrough = store.lineage.find((ancestor) => ancestor.feed === feed)?.through ?? 0
    const hasWrite = () =>
      (feed === store.actor ? store.head : Math.max(inheritedThrough, progress.through(feed))) >= sequence
    if (hasWrite()) return
    const allowedMs = callTimeoutMs(settings, options.timeout)
    const deadline = clock.monotonic() + allowedMs
    // The other half of the time is for the answers.
    await links.firstLinks.waitForLinks(settings.members - 1, deadline - allowedMs / 2)
    if (hasWrite()) return
    const timeoutMs = Math.max(0, deadline - clock.monotonic())
    const tally = await reads.askRegions(key, 'linked', timeoutMs, callerOf(options))
    const { answered } = tally
    const region = progress.regionOf(feed)
    if (answered.length === settings.members || (region && answered.includes(region)) || hasWrite()) return
    const hasSilentPeer = answered.length + tally.failed.length < settings.members
    throw quorumUnmet({ ...tally, need: settings.members }, false, undefined, hasSilentPeer ? allowedMs : undefined)
  }
}
