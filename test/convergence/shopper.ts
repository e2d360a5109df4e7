/** A user of a history. It makes each call through the public API, checks the outcome, and adds the write to the model. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import type { Session, SojournError, Update, UpdateOptions } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { type Cluster, MINUTE } from './cluster.js'
import { type Name, neededFor, type Step } from './histories.js'
import {
  IDLE_TIMEOUT,
  type LivePrediction,
  LOGIN_LIFETIME,
  MAX_LIFETIME,
  SessionModel,
  type Shop,
  type SubjectEnd,
  type Write,
} from './model.js'
import { reached } from './situations.js'

type Call = Omit<Step, 'peer'>
type Perform<T> = (region: Replica, options: UpdateOptions) => Promise<T>

/** A call that can reach its level never times out, and one that cannot does not hold up the test. */
const timeoutFor = (isPossible: boolean) => (isPossible ? '30s' : '20ms')

export class Shopper {
  /** All sessions of this user. Calls use the last one. */
  readonly sessions: SessionModel[] = []
  readonly #subjectEnds: SubjectEnd[] = []
  readonly #cluster: Cluster
  readonly #granularity: number

  constructor(cluster: Cluster, granularity: number) {
    this.#cluster = cluster
    this.#granularity = granularity
  }

  get #session(): SessionModel {
    return this.sessions.at(-1)!
  }

  get #now(): number {
    return this.#cluster.clock.minute
  }

  /** Gives each of these regions the writes and logouts of the others, in the model. */
  replicate(side: readonly Name[]): void {
    for (const session of this.sessions) session.replicate(side, this.#now)
    for (const end of this.#subjectEnds) {
      if (!side.some((name) => end.holders.has(name))) continue
      for (const name of side) end.holders.add(name)
      for (const session of this.sessions)
        if (session.endBy(end, side, this.#now)) reached('a session that a logout everywhere has ended')
    }
  }

  async call(call: Call): Promise<void> {
    if (call.action === 'logs out everywhere') return this.#logOutEverywhere(call)
    if (call.action === 'starts a session' || !this.#session.isPredictable) return this.#start(call)
    if (call.action === 'reads') return this.#read(call)
    if (call.action === 'logs out') return this.#logOut(call)
    const { regions } = this.#cluster
    const before = this.#session.stateIn(call.at, this.#now)
    if (before.state === 'live') {
      if (call.action === 'logs in') return this.#logIn(call, before)
      const isRenewal = call.action === 'renews the session' || call.action === 'changes the idle timeout'
      return isRenewal ? this.#renew(call, before) : this.#edit(call, before)
    }
    const region = regions[call.at]
    if (call.action === 'renews the session') assert.equal(await region.touch(before.id), undefined)
    else {
      const writing =
        call.action === 'logs in'
          ? region.elevate(before.id, { subject: call.user })
          : region.update(before.id, { theme: 0 })
      await assert.rejects(
        writing,
        { code: 'SESSION_NOT_FOUND' },
        `${call.at} has written to a session that is ${before.state}`,
      )
    }
    if (regions.names.every((name) => this.#session.stateIn(name, this.#now).state !== 'live')) await this.#start(call)
  }

  async #start(call: Call): Promise<void> {
    const { id, handle } = await this.#write(call, (region, options) => region.create({ cart: [] }, options))
    const deadline = this.#now + MAX_LIFETIME
    this.sessions.push(new SessionModel(handle, deadline))
    const renewal = { timeout: IDLE_TIMEOUT, deadline: this.#now + IDLE_TIMEOUT }
    this.#session.add(call.at, this.#now, { renewal, login: { id, device: undefined, deadline } })
  }

  /** [QUO-1] A read succeeds exactly if its region has links to enough others. */
  async #read({ at, level }: Call): Promise<void> {
    const { regions } = this.#cluster
    const { id, state } = this.#session.stateIn(at, this.#now)
    const need = neededFor(level, regions.names)
    const isPossible = this.#cluster.linkedTo(at).length >= need
    const reading = regions[at].get(id, { read: level, timeout: timeoutFor(isPossible) })
    if (isPossible) return assert.equal((await reading) !== undefined, state === 'live')
    await assert.rejects(
      reading,
      { code: 'QUORUM_UNMET', need, mayHaveApplied: false },
      `a read in ${at} cannot reach ${need} regions`,
    )
    reached('a missed quorum')
  }

  async #edit(call: Call, before: LivePrediction): Promise<void> {
    const { action, touch } = call
    const { id, data } = before
    const value = this.#now
    const [item] = data.cart
    const edit = async (write: Write, perform: Perform<unknown>) => {
      await this.#write(call, (region, options) => perform(region, { ...options, touch }))
      this.#session.add(call.at, this.#now, { ...write, renewal: touch ? this.#renewal(before) : undefined })
    }
    const update = (write: Write, change: Update<Shop>) =>
      edit(write, (region, options) => region.update(id, change, options))
    if (action === 'picks a theme') await update({ theme: value }, { theme: value })
    if (action === 'clears the theme' && data.theme) await update({ theme: null }, { theme: null })
    if (action === 'counts a view')
      await edit({ views: 1 }, (region, options) => region.increment(id, '/views', 1, options))
    if (action === 'adds an item') await update({ added: [value] }, ({ cart }) => void cart.push(value))
    if (action === 'removes an item' && item)
      await update({ removed: item }, ({ cart }) => void cart.splice(cart.indexOf(item), 1))
  }

  /** The timeout changes only while there is no partition: no rule gives an exact deadline for concurrent changes. */
  async #renew(call: Call, before: LivePrediction): Promise<void> {
    const isChange = call.action === 'changes the idle timeout' && this.#cluster.sides.length === 1
    const renewal = this.#renewal(before, isChange ? call.minutes : undefined)
    const chosen = isChange && { idleTimeout: call.minutes * MINUTE }
    await this.#write(call, (region, options) => region.touch(before.id, { ...options, ...chosen }), !renewal)
    if (renewal) this.#session.add(call.at, this.#now, { renewal })
  }

  /** [EXP-5] A use is written unless the deadline is already a whole timeout away. */
  #renewal({ renewal }: LivePrediction, timeout = renewal.timeout, granularity = this.#granularity): Write['renewal'] {
    const isSkipped = timeout === renewal.timeout && renewal.deadline >= this.#now + timeout
    return isSkipped ? undefined : { timeout, deadline: this.#now + timeout + granularity }
  }

  async #logIn(call: Call, before: LivePrediction): Promise<void> {
    const now = this.#now
    const device = `device ${now}`
    const { id, handle } = await this.#write(call, (region, options) =>
      region.elevate(before.id, { ...options, subject: call.user, device, maxLifetime: LOGIN_LIFETIME * MINUTE }),
    )
    const login = { id, device, deadline: now + LOGIN_LIFETIME }
    const { lastPossibleDeadline } = this.#session
    const { timeout } = before.renewal
    if (login.deadline <= lastPossibleDeadline)
      return this.#session.add(call.at, now, { login, renewal: this.#renewal(before, timeout, 0) })
    // The session would outlive a tombstone in another region, so the data moves to a successor.
    this.#session.add(call.at, now, { end: { keptUntil: lastPossibleDeadline } })
    this.sessions.push(new SessionModel(handle, login.deadline))
    const { cart: added, ...fields } = before.data
    this.#session.add(call.at, now, { ...fields, added, login, renewal: { timeout, deadline: now + timeout } })
  }

  /** A region that lacks the session stores a tombstone, too, unless all regions say that they lack it. */
  async #logOut(call: Call): Promise<void> {
    const { id, state } = this.#session.stateIn(call.at, this.#now)
    const canAskAll = this.#cluster.linkedTo(call.at).length === this.#cluster.regions.names.length
    const changesNothing = state === 'ended' || (state === 'unknown' && canAskAll)
    await this.#write(
      call,
      async (region, options) => assert.equal(await region.end(id, options), state === 'live'),
      changesNothing,
    )
    const keptUntil = state === 'unknown' ? this.#now + 2 * MAX_LIFETIME : this.#session.lastPossibleDeadline
    if (!changesNothing) this.#session.add(call.at, this.#now, { end: { keptUntil } })
  }

  /** [CUT-1] It needs no session, and fails only if it misses its level. */
  async #logOutEverywhere({ at, level, user }: Call): Promise<void> {
    const { regions } = this.#cluster
    const need = neededFor(level, regions.names)
    const isPossible = this.#cluster.sideOf(at).length >= need
    const ending = regions[at].endSubject(user, { write: level, timeout: timeoutFor(isPossible) })
    if (isPossible) await ending
    else await assert.rejects(ending, { code: 'QUORUM_UNMET', need, mayHaveApplied: true })
    this.#subjectEnds.push({ time: this.#now, holders: new Set([at]) })
  }

  /**
   * [QUO-1] [QUO-2] [QUO-5] A write is confirmed exactly if its side of the partition has enough regions, and at that
   * moment they have it. Otherwise, it fails, but is stored. A write that changes nothing may also be confirmed by
   * regions that had its result before the partition.
   */
  async #write<T>({ at, level }: Call, write: Perform<T>, changesNothing = false): Promise<T> {
    const { regions } = this.#cluster
    const need = neededFor(level, regions.names)
    const isPossible = this.#cluster.sideOf(at).length >= need
    const writing = write(regions[at], { write: level, timeout: timeoutFor(isPossible) })
    if (!isPossible) {
      const [outcome] = await Promise.allSettled([writing])
      if (outcome.status === 'fulfilled' && changesNothing) return outcome.value
      await assert.rejects(
        writing,
        { code: 'QUORUM_UNMET', need, mayHaveApplied: true },
        `a write in ${at} cannot reach ${need} regions`,
      )
      reached('a missed quorum')
      return writing.catch((error: SojournError) => error.session as T)
    }
    const result = await writing
    const { handle } = (result as Session | undefined) ?? this.#session
    const states = await Promise.all(regions.all.map((region) => region.inspect(handle, ['/*'])))
    const holders = states.filter((state) => isDeepStrictEqual(state, states[regions.names.indexOf(at)])).length
    assert(holders >= need, `a confirmed write is in ${holders} of the ${need} regions that it needs`)
    return result
  }
}
