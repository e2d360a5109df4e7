/** Reads single sessions: locally, with a quorum, or after a write that the caller has seen elsewhere. */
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
    // A quorum asks by itself.
    if ((options?.read ?? this.#runtime.settings.read) === 'local') this.#commits.lookUp(resolved.key, options)
    const session = order.next(resolved.key, () => this.#read<T>(id, resolved, options))
    // If the read was asynchronous, the record is in memory at the next one.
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

  /** Waits until this region holds the data of a quorum, and the write after which to read. */
  async #consult(key: SessionKey, need: number, options: ReadOptions | undefined): Promise<void> {
    if (need > 1) await withCutoffs(this.#runtime.store, key, (each) => this.#gather(each, need, options))
    if (options?.after !== undefined) await this.#follow(key, options.after, options)
  }

  /** @throws QUORUM_UNMET, STORE_FENCED */
  async #gather(key: SessionKey, need: number, options: ReadOptions | undefined): Promise<void> {
    const { settings, reads, links } = this.#runtime
    const { clock } = settings.ports
    const until = clock.monotonic() + callTimeout(settings, options?.timeout)
    for (;;) {
      if (links.first.areExpected(need - 1)) await links.first.wait(need - 1, until)
      const timeoutMs = Math.max(0, until - clock.monotonic())
      const tally = await reads.consult(key, need, timeoutMs, callerOf(options))
      if (verdict(tally) === 'met') return
      // A first link may be replaced at once, because both sides dial.
      const mayRepeat = links.first.areExpected(need - 1) && clock.monotonic() < until && !this.#runtime.fenced
      if (!mayRepeat) throw this.#runtime.fenced ?? quorumUnmet(tally, false)
    }
  }

  /**
   * Asks other regions for a write that is not here yet. Ends when its writer has answered, all have, or it has arrived
   * by itself.
   */
  async #follow(key: SessionKey, after: string, options: ReadOptions): Promise<void> {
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
    const tally = await reads.consult(key, 'linked', timeoutMs, callerOf(options))
    const { answered } = tally
    const region = progress.regionOf(feed)
    if (answered.length === settings.members || (region && answered.includes(region)) || isHere()) return
    throw quorumUnmet({ ...tally, need: settings.members }, false)
  }
}
