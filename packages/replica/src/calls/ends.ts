/** Ends one session, even if only other regions hold it, or all sessions in this region. */
import type { Decided, EndReason, ResolvedId, SessionKey, WriteOptions } from '@sojourn/core/internal'
import { callerOf, GONE } from '@sojourn/core/internal'
import type { Committed, Reading } from '@sojourn/store'
import { DIGEST_SLICES } from '@sojourn/wire'
import type { Runtime } from '../runtime.js'
import { glance } from './call-order.js'
import type { Commits } from './commits.js'
import { endAll } from './end-all.js'

/** Additional time that `endAll` allows between two ends, for a busy disk. */
const STALL_MS = 10_000

/** For a session that was already counted, or must not be ended. */
const NOT_COUNTED = Promise.resolve(false)

export class Ends {
  readonly #runtime: Runtime
  readonly #commits: Commits

  constructor(runtime: Runtime, commits: Commits) {
    this.#runtime = runtime
    this.#commits = commits
  }

  /** Ends a session by its id, which must open the session if it is held here. */
  byId(id: ResolvedId, reason: EndReason, options: WriteOptions): Promise<boolean> {
    this.#commits.lookUp(id.key, options)
    return this.#commits.order.late([id.key], options, async (late) => {
      const reading = await this.#runtime.store.readCommitted(id.key)
      const now = this.#runtime.settings.ports.clock.now()
      if (reading.state === 'held' && !this.#commits.opens(id, reading, now)) return false
      return this.one(id.key, reason, late)
    })
  }

  /**
   * Ends a session by its key, and returns true if it was live.
   * @param made called with the commit, before waiting for other regions
   */
  async one(
    key: SessionKey,
    reason: EndReason,
    options: WriteOptions,
    made?: (commit: Committed) => void,
  ): Promise<boolean> {
    const { store, settings, reads, subjects } = this.#runtime
    let isUnheard = false
    if ((await store.read(key)).state !== 'held') {
      // The session may exist elsewhere. Only if all regions say no is there nothing to end.
      const tally = await reads.consult(key, 'linked', settings.timeoutMs, callerOf(options))
      isUnheard = tally.answered.length < settings.members
    }
    const decide = (reading: Reading): Decided => {
      if (reading.state === 'absent' && !isUnheard) return GONE
      // A record that cannot be read here may be readable elsewhere, so it is ended, too.
      const record = reading.state === 'held' ? reading.record : undefined
      const ending = this.#commits.ending(key, record, settings.ports.clock.now(), reason)
      const isCut = record?.kind === 'live' && subjects.cutOf(key, record) !== undefined
      return isCut && !('refusal' in ending) ? { ...ending, wasVisible: false } : ending
    }
    return this.#commits.run(
      options,
      () => store.transact(key, decide),
      (commit) => {
        made?.(commit)
        return commit.decision.wasVisible === true
      },
    )
  }

  /**
   * Ends all sessions in this region, and returns the number of live ones.
   * @param keysIn lists the live sessions of a slice
   * @param answersWithinMs the time limit of a single call
   */
  all(
    reason: EndReason,
    options: WriteOptions,
    keysIn: (slice: number) => Promise<readonly SessionKey[]>,
    answersWithinMs: number,
  ): Promise<number> {
    const { store, settings, subjects } = this.#runtime
    const { clock } = settings.ports
    const { order } = this.#commits
    /** Sessions that were ended before their turn, because another call needed them. */
    const early = new Map<SessionKey, Promise<boolean>>()
    /** Sessions that were created after the call. */
    const spared = new Set<SessionKey>()
    const isDue = (key: SessionKey, reading: Reading) =>
      reading.state === 'held' && !spared.has(key) && subjects.shows(key, reading.record, clock.now())
    const endEarly = (key: SessionKey) => {
      if (early.has(key)) return
      const reading = order.isPending(key) ? undefined : glance(store, key)
      if (reading && !isDue(key, reading)) return
      early.set(key, NOT_COUNTED)
      const ended = order.late([key], options, async (write) =>
        isDue(key, await store.read(key)) ? this.one(key, reason, write) : false,
      )
      // Its error is reported at the end, when it is counted.
      ended.catch(() => {})
      early.set(key, ended)
    }
    const slices = Array.from({ length: DIGEST_SLICES }, (_, slice) => () => keysIn(slice))
    const end = (key: SessionKey) => {
      if (spared.has(key)) return NOT_COUNTED
      const begun = early.get(key)
      if (begun) early.set(key, NOT_COUNTED)
      return begun ?? this.one(key, reason, options)
    }
    return order.whileEnding({ endEarly, spared }, () =>
      endAll({
        clock,
        slices: [...slices, async () => [...early.keys()]],
        end,
        stallMs: STALL_MS + answersWithinMs,
      }),
    )
  }
}
