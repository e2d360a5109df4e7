/**
 * Reads single sessions: from the local store, from a quorum of regions, or after a given write (the `after` option,
 * which provides read-your-writes across regions).
 */
import type { MaybePromise, ReadOptions, Session, SessionKey } from '@sojourn/core/internal'
import { callerOf, parseWritten, quorumUnmet, regionsNeeded, verdict } from '@sojourn/core/internal'
import { callTimeout } from '../options.js'
import type { Runtime } from '../runtime.js'
import type { Commits } from './commits.js'
import { withCutoffs } from './cutoff-records.js'
import { type OpenedId, openId } from './opened-ids.js'

export class Reads {
  readonly #runtime: Runtime
  readonly #commits: Commits

  constructor(runtime: Runtime, commits: Commits) {
    this.#runtime = runtime
    this.#commits = commits
  }

  get<T extends object>(id: string, options: ReadOptions | undefined): MaybePromise<Session<T> | undefined> {
    const { ids, order } = this.#commits
    const known = ids.get(id)
    const resolved = known ?? openId(id)
    // A quorum read asks the peers anyway, so only a local read needs the catch-up lookup.
    if ((options?.read ?? this.#runtime.settings.read) === 'local') this.#commits.lookUp(resolved.key, options)
    const session = order.next(resolved.key, () => this.#read<T>(id, resolved, options))
    // An asynchronous read leaves the record in memory, so the next read will cache the id.
    if (known === undefined && session !== undefined && !(session instanceof Promise)) ids.add(id, resolved)
    return session
  }

  isLive(key: SessionKey): MaybePromise<boolean> {
    this.#commits.lookUp(key)
    return this.#commits.order.next(key, () => this.#commits.isLive(key))
  }

  #read<T extends object>(
    id: string,
    resolved: OpenedId,
    options: ReadOptions | undefined,
  ): MaybePromise<Session<T> | undefined> {
    const { settings } = this.#runtime
    const level = options?.read ?? settings.read
    const need = level === 'local' ? 1 : regionsNeeded(level, settings.members, 'read')
    if (need === 1 && options?.after === undefined) return this.#commits.shown<T>(id, resolved)
    return this.#consult(resolved.key, need, options).then(() => this.#commits.shown<T>(id, resolved))
  }

  /** Waits until this region has the data of a quorum, and the write that `after` names. */
  async #consult(key: SessionKey, need: number, options: ReadOptions | undefined): Promise<void> {
    if (need > 1) await withCutoffs(this.#runtime.store, key, (each) => this.#readQuorum(each, need, options))
    if (options?.after !== undefined) await this.#awaitWrite(key, options.after, options)
  }

  /** Merges the copies of a record from `need` regions. @throws QUORUM_UNMET, STORE_FENCED */
  async #readQuorum(key: SessionKey, need: number, options: ReadOptions | undefined): Promise<void> {
    const { settings, reads, links } = this.#runtime
    const { clock } = settings.ports
    const until = clock.monotonic() + callTimeout(settings, options?.timeout)
    for (;;) {
      if (links.first.areExpected(need - 1)) await links.first.wait(need - 1, until)
      const timeoutMs = Math.max(0, until - clock.monotonic())
      const tally = await reads.askRegions(key, need, timeoutMs, callerOf(options))
      if (verdict(tally) === 'met') return
      // Retry, because a first link may be replaced at once when both sides dial.
      const mayRepeat = links.first.areExpected(need - 1) && clock.monotonic() < until && !this.#runtime.fenced
      if (!mayRepeat) throw this.#runtime.fenced ?? quorumUnmet(tally, false)
    }
  }

  /**
   * Fetches the write that `after` names if it is not here yet. Returns once its region has responded, all regions have
   * responded, or the write has arrived through replication.
   */
  async #awaitWrite(key: SessionKey, after: string, options: ReadOptions): Promise<void> {
    const { settings, reads, progress, store, links } = this.#runtime
    const { feed, sequence } = parseWritten(after)
    const inherited = store.lineage.find((each) => each.feed === feed)?.through ?? 0
    const isHere = () => (feed === store.actor ? store.head : Math.max(inherited, progress.through(feed))) >= sequence
    if (isHere()) return
    const { clock } = settings.ports
    const until = clock.monotonic() + callTimeout(settings, options.timeout)
    await links.first.wait(settings.members - 1, until)
    if (isHere()) return
    const timeoutMs = Math.max(0, until - clock.monotonic())
    const tally = await reads.askRegions(key, 'linked', timeoutMs, callerOf(options))
    const { answered } = tally
    const region = progress.regionOf(feed)
    if (answered.length === settings.members || (region && answered.includes(region)) || isHere()) return
    throw quorumUnmet({ ...tally, need: settings.members }, false)
  }
}
