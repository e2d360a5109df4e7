/**
 * A world (one simulated run) in which users log in, rotate ids and end sessions, while regions are cut off and killed.
 * It keeps a model of every session, and checks these rules against it:
 * - An id stops working once a login or rotation has *superseded* it with a new one [CRED-1] [CRED-2].
 * - A *cutoff* (`endSubject`, `endOthers`) ends all earlier logins of a subject, in every region [CUT-1] [CUT-2].
 * - The sessions of a subject are listed completely, and stay within their limit [SUBJ-1] [SUBJ-2].
 *
 * Clocks are accurate, so the time of a call determines the expected result.
 */
import type { Session, SubjectSession } from '@sojourn/core/internal'
import { isSojournError } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { waysBetween } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import { RegionWorld } from '../regions/world.js'
import type { Violation } from '../world/history.js'
import type { Plan } from '../world/plan.js'
import { keyOf } from '../world/users.js'
import { planOfLogins, REGIONS } from './plan.js'

const SUBJECTS = ['ada', 'bob', 'eve'] as const
const STEP_COUNT = 60

/** An id that a user knows for a session. */
interface KnownId {
  readonly id: string
  readonly session: KnownSession
  /** The time from which the id must be invalid in regions that have its successor; infinite if it has none. */
  invalidFrom: number
  /** The region that superseded the id, where it is invalid at once. */
  supersededIn: string | undefined
}

/** The model of one session, from which the expected answers follow. */
interface KnownSession {
  readonly handle: string
  readonly ids: KnownId[]
  /** The last login, by true time. */
  login: { readonly subject: string; readonly region: string; readonly at: number } | undefined
  /** True after logins that may or may not have been applied, or that were concurrent. */
  hasUncertainLogin: boolean
  hasEnded: boolean
  /** True after an `end` in a region that did not have the session, which may therefore still exist elsewhere. */
  mayHaveEnded: boolean
}

/** A call that ended all earlier logins of a subject, except the sessions with the handles in `except`. */
interface Cutoff {
  readonly subject: string
  readonly at: number
  readonly region: string
  readonly except: readonly string[]
}

/** The result of a world that draws its steps while it runs, and so has no plan to store. */
export interface UnplannedRunResult {
  readonly seed: number
  readonly violations: readonly Violation[]
  readonly transcript: readonly string[]
}

/** Runs the world of a seed, and returns its violations and transcript. */
export const runLogins = async (seed: number): Promise<UnplannedRunResult> => {
  const random = new Prng(`logins ${seed}`)
  const world = new LoginWorld(planOfLogins(seed, random), random)
  await world.play()
  return { seed, violations: world.violations, transcript: world.transcript }
}

class LoginWorld {
  readonly #world: RegionWorld
  readonly #random: Prng
  readonly #plan: Plan
  readonly #sessions: KnownSession[] = []
  readonly #cutoffs: Cutoff[] = []
  readonly violations: Violation[] = []
  readonly transcript: string[] = []

  constructor(plan: Plan, random: Prng) {
    this.#plan = plan
    this.#random = random
    this.#world = new RegionWorld(plan)
  }

  get #now(): number {
    return this.#world.time.now
  }

  #log(message: string): void {
    this.transcript.push(`${(this.#now / 1_000).toFixed(3).padStart(9)} ${message}`)
  }

  #reportViolation(rule: string, message: string): void {
    this.#log(`!!! [${rule}] ${message}`)
    this.violations.push({ rule, what: message })
  }

  #replica(region: string): Replica | undefined {
    return this.#world.regions.get(region)!.replica
  }

  async play(): Promise<void> {
    for (const region of this.#world.regions.values()) region.start()
    await this.#world.time.advance(3_000)
    for (let step = 0; step < STEP_COUNT; step++) {
      await this.#takeRandomStep()
      // Calls never share a millisecond, because equal timestamps would have no order.
      await this.#world.time.advance(this.#random.pick([2, 5, 50, 400, 3_000]))
    }
    await this.#settle()
    await this.#checkSettled()
  }

  async #settle(): Promise<void> {
    this.#world.network.unblockAll()
    for (const region of this.#world.regions.values()) if (!region.replica) region.start()
    if ((await this.#world.waitForAgreement(60, 14)) === undefined)
      this.#reportViolation('CONV-5', `the healed regions do not agree: ${this.#world.describeDisagreement()}`)
  }

  async #takeRandomStep(): Promise<void> {
    const region = this.#random.pick([...REGIONS])
    const replica = this.#replica(region)
    const action = this.#random.pick([
      ...['create', 'create', 'login', 'login', 'login', 'rotate', 'rotate', 'rotate', 'look', 'look', 'look'],
      ...['endSubject', 'endOthers', 'end', 'list', 'cut', 'heal', 'kill'],
    ])
    if (action === 'cut') this.#isolate(region)
    else if (action === 'heal') this.#world.network.unblockAll()
    else if (action === 'kill') this.#killAndRestart(region)
    else if (replica) await this.#call(action, region, replica)
  }

  #isolate(region: string): void {
    this.#world.network.cut(waysBetween([region], REGIONS), true)
    this.#log(`${region} is cut off`)
  }

  #killAndRestart(region: string): void {
    const simulatedRegion = this.#world.regions.get(region)!
    if (simulatedRegion.replica) simulatedRegion.kill(true)
    simulatedRegion.start()
    this.#log(`${region} is killed, and starts again`)
  }

  /** Makes a call, and reports an error that the faults do not explain. */
  async #call(action: string, region: string, replica: Replica): Promise<void> {
    try {
      await this.#world.runUntilDone(this.#perform(action, region, replica))
    } catch (error) {
      if (!isSojournError(error)) throw error
      this.#log(`${region} ${action}: ${error.code}`)
      if (!['SESSION_NOT_FOUND', 'SUBJECT_LIMIT', 'REPLICA_CLOSED', 'STORE_FAILED'].includes(error.code))
        this.#reportViolation('SUBJ-1', `${action} in ${region} came to ${error.message}`)
    }
  }

  async #perform(action: string, region: string, replica: Replica): Promise<void> {
    const subject = this.#random.pick([...SUBJECTS])
    const knownId = this.#pickKnownId()
    if (action === 'create') {
      const loginSubject = this.#random.chance(0.5) ? subject : undefined
      this.#recordSession(
        region,
        await replica.create({ n: 0 }, loginSubject === undefined ? {} : { subject: loginSubject }),
        loginSubject,
        this.#now,
      )
    } else if (action === 'list') await this.#checkListedAreLive(region, replica, subject)
    else if (action === 'endSubject') await this.#endSubject(region, replica, subject)
    else if (knownId === undefined) return
    else if (action === 'login') await this.#login(region, replica, knownId, subject)
    else if (action === 'rotate') await this.#rotate(region, replica, knownId)
    else if (action === 'endOthers') await this.#endOthers(region, replica, knownId)
    else if (action === 'end') {
      const wasAlive = await replica.end(knownId.id)
      this.#log(`${region} end ${knownId.session.handle.slice(0, 6)}: ${wasAlive}`)
      if (wasAlive) knownId.session.hasEnded = true
      else knownId.session.mayHaveEnded = true
    } else await this.#checkRead(region, replica, knownId)
  }

  #pickKnownId(): KnownId | undefined {
    const ids = this.#sessions.flatMap((session) => session.ids)
    return ids.length === 0 ? undefined : this.#random.pick(ids)
  }

  #recordSession(region: string, { id, handle }: Session, subject: string | undefined, at: number): KnownSession {
    if (handle !== keyOf(id)) this.#reportViolation('CRED-1', `the handle of a session is not the key of its id`)
    const session: KnownSession = {
      handle,
      ids: [],
      login: subject === undefined ? undefined : { subject, region, at },
      hasUncertainLogin: false,
      hasEnded: false,
      mayHaveEnded: false,
    }
    session.ids.push({ id, session, invalidFrom: Number.POSITIVE_INFINITY, supersededIn: undefined })
    this.#sessions.push(session)
    this.#log(`${region} create ${handle.slice(0, 6)}${subject ? ` for ${subject}` : ''}`)
    return session
  }

  async #login(region: string, replica: Replica, knownId: KnownId, subject: string): Promise<void> {
    const { session } = knownId
    const at = this.#now
    session.hasUncertainLogin = true
    const result = await replica.elevate(knownId.id, { subject, device: region })
    this.#log(`${region} login of ${subject} in ${session.handle.slice(0, 6)} gives ${result.handle.slice(0, 6)}`)
    // The login has ended the session, and created another one in its place.
    if (result.handle !== session.handle) {
      session.hasEnded = true
      this.#recordSession(region, result, subject, at)
      return
    }
    // Of concurrent logins, only one wins. So the result is uncertain if this region may have missed an earlier change.
    session.hasUncertainLogin = session.login !== undefined || this.#hasSupersededId(session)
    session.login = { subject, region, at }
    for (const oldId of session.ids) this.#supersede(oldId, region, at)
    session.ids.push({ id: result.id, session, invalidFrom: Number.POSITIVE_INFINITY, supersededIn: undefined })
  }

  /** Returns true if some id of the session was superseded, which this region may not have seen. */
  #hasSupersededId({ ids }: KnownSession): boolean {
    return ids.some(({ supersededIn }) => supersededIn !== undefined)
  }

  #supersede(oldId: KnownId, region: string, at: number): void {
    if (at >= oldId.invalidFrom) return
    oldId.invalidFrom = at
    oldId.supersededIn = region
  }

  async #rotate(region: string, replica: Replica, knownId: KnownId): Promise<void> {
    const { session } = knownId
    const graceMs = this.#random.pick([0, 0, 1_000, 20_000])
    // A login that has not reached this region yet would win over the rotation.
    if (knownId.invalidFrom <= this.#now) session.hasUncertainLogin = true
    const result = await replica.rotate(knownId.id, { grace: graceMs })
    this.#log(`${region} rotate ${session.handle.slice(0, 6)}, grace ${graceMs} ms`)
    if (result.handle !== session.handle) this.#reportViolation('CRED-1', `a rotation in ${region} changed the handle`)
    this.#supersede(knownId, region, this.#now + graceMs)
    session.ids.push({ id: result.id, session, invalidFrom: Number.POSITIVE_INFINITY, supersededIn: undefined })
  }

  /** Reads a session under a known id, which must fail if this region has superseded the id or cut the login off. */
  async #checkRead(region: string, replica: Replica, knownId: KnownId): Promise<void> {
    const { session } = knownId
    const startedAt = this.#now
    const foundSession = await replica.get(knownId.id)
    this.#log(`${region} get ${session.handle.slice(0, 6)}: ${foundSession ? 'shown' : 'absent'}`)
    if (!foundSession) return
    if (knownId.invalidFrom < startedAt && knownId.supersededIn === region)
      this.#reportViolation('CRED-1', `${region} shows ${session.handle} under an id that was superseded there`)
    const cutoff = this.#cutoffOf(session)
    if (
      cutoff?.region === region &&
      cutoff.at < startedAt &&
      !session.hasUncertainLogin &&
      foundSession.subject === cutoff.subject
    )
      this.#reportViolation('CUT-1', `${region} shows ${session.handle}, which it had cut off`)
    // An id has the form `locator.secret`. A wrong, missing or shortened secret must not open the session.
    const [locator, secret] = knownId.id.split('.')
    for (const forgedId of [`${locator}.${'A'.repeat(22)}`, locator!, `${locator}.${secret!.slice(0, 21)}`])
      if (await replica.get(forgedId))
        this.#reportViolation('CRED-1', `${region} shows ${session.handle} under a wrong id`)
  }

  /** Returns a cutoff that certainly ends the session, because its login was earlier. */
  #cutoffOf({ login, handle }: KnownSession): Cutoff | undefined {
    return this.#cutoffs.find(
      ({ subject, at, except }) =>
        login !== undefined && login.subject === subject && login.at < at && !except.includes(handle),
    )
  }

  async #endSubject(region: string, replica: Replica, subject: string): Promise<void> {
    const at = this.#now
    const listedSessions = await collectSorted(replica.sessionsOf(subject))
    const except = this.#random.chance(0.3) ? listedSessions.slice(0, 1).map(({ handle }) => handle) : []
    const receipt = await replica.endSubject(subject, { except, reason: 'revoked' })
    this.#log(`${region} endSubject ${subject}, ${except.length} exceptions: ${JSON.stringify(receipt)}`)
    if (receipt.regions[region] !== 'held') this.#reportViolation('CUT-1', `${region} does not hold its own cutoff`)
    this.#cutoffs.push({ subject, at, region, except })
    const remainingSessions = await collectSorted(replica.sessionsOf(subject))
    if (
      remainingSessions.some(
        ({ handle }) =>
          listedSessions.some((listedSession) => listedSession.handle === handle) && !except.includes(handle),
      )
    )
      this.#reportViolation('CUT-1', `${region} lists a session of ${subject} after it ended them`)
  }

  async #endOthers(region: string, replica: Replica, knownId: KnownId): Promise<void> {
    const { session } = knownId
    const at = this.#now
    const subject = (await replica.get(knownId.id))?.subject
    if (subject === undefined) return
    const receipt = await replica.endOthers(knownId.id, { reason: 'revoked' })
    this.#log(`${region} endOthers of ${session.handle.slice(0, 6)}: ${JSON.stringify(receipt)}`)
    this.#cutoffs.push({ subject, at, region, except: [session.handle] })
    const isStateCertain = !session.hasUncertainLogin && !session.mayHaveEnded && !this.#mayBeReused(session)
    const mayBeEvicted = this.#mayBeEvicted(region, session)
    const mayHaveEnded =
      knownId.invalidFrom <= this.#now || session.hasEnded || !isStateCertain || mayBeEvicted || this.#cutoffOf(session)
    if (!mayHaveEnded && !(await replica.get(knownId.id)))
      this.#reportViolation('CUT-1', `${region} ended the session that ended the others`)
  }

  /** A session that ends during the check, as when a peer's logout arrives, was rightly listed. */
  async #checkListedAreLive(region: string, replica: Replica, subject: string): Promise<void> {
    const listedSessions = await collectSorted(replica.sessionsOf(subject))
    this.#log(`${region} lists ${listedSessions.length} sessions of ${subject}`)
    const endedSince = new Set<string>()
    const onEnded = ({ handle }: { readonly handle: string }) => void endedSince.add(handle)
    replica.on('ended', onEnded)
    const deadHandles: string[] = []
    for (const { handle } of listedSessions) if (!(await replica.isLive(handle))) deadHandles.push(handle)
    replica.off('ended', onEnded)
    for (const handle of deadHandles.filter((dead) => !endedSince.has(dead)))
      this.#reportViolation('SUBJ-1', `${region} lists ${handle}, which does not live there`)
  }

  /** Checks the state after all regions have converged. */
  async #checkSettled(): Promise<void> {
    const now = this.#now
    // This comes first, because a read of a superseded id can end its session.
    for (const subject of SUBJECTS) await this.#compareListings(subject)
    for (const region of REGIONS) {
      const replica = this.#replica(region)!
      for (const subject of SUBJECTS) await this.#checkListing(region, replica, subject)
      for (const session of this.#sessions) await this.#checkSession(region, replica, session, now)
    }
  }

  /** Checks that each region lists the same sessions of a subject as the first region. */
  async #compareListings(subject: string): Promise<void> {
    let firstListing: string | undefined
    for (const region of REGIONS) {
      const listedSessions = await this.#world.runUntilDone(collectSorted(this.#replica(region)!.sessionsOf(subject)))
      const listing = listedSessions.map(({ handle, device }) => `${handle} ${device ?? ''}`).join('\n')
      firstListing ??= listing
      if (firstListing !== listing)
        this.#reportViolation('CUT-2', `${region} lists other sessions of ${subject} than ${REGIONS[0]}`)
    }
  }

  /** Checks that a region lists a subject's sessions within the limit, and omits none. */
  async #checkListing(region: string, replica: Replica, subject: string): Promise<void> {
    const listedSessions = await this.#world.runUntilDone(collectSorted(replica.sessionsOf(subject)))
    const { maxPerSubject } = this.#plan.options[region]!.session!
    if (maxPerSubject !== undefined && listedSessions.length > maxPerSubject)
      this.#reportViolation('SUBJ-2', `${subject} has ${listedSessions.length} sessions in ${region}`)
    // Finds the subject's live sessions independently of the listing, by reading every known id.
    const readableHandles = new Set<string>()
    for (const { ids } of this.#sessions)
      for (const { id } of ids) {
        const foundSession = await this.#world.runUntilDone(replica.get(id))
        if (foundSession?.subject === subject) readableHandles.add(foundSession.handle)
      }
    const listedHandles = new Set(listedSessions.map(({ handle }) => handle))
    for (const handle of readableHandles)
      if (!listedHandles.has(handle)) this.#reportViolation('SUBJ-1', `${region} does not list ${handle} of ${subject}`)
  }

  /** Checks that a session cannot be read under a superseded id, nor after its end or a cutoff. */
  async #checkSession(region: string, replica: Replica, session: KnownSession, now: number): Promise<void> {
    const { handle, ids } = session
    const cutoff = this.#cutoffOf(session)
    for (const knownId of ids) {
      const foundSession = await this.#world.runUntilDone(replica.get(knownId.id))
      if (!foundSession) continue
      if (knownId.invalidFrom < now && !session.hasUncertainLogin)
        this.#reportViolation(
          'CRED-2',
          `${region} shows ${handle} under an id that was superseded in ${knownId.supersededIn}`,
        )
      if (session.hasEnded) this.#reportViolation('END-1', `${region} shows ${handle}, which was ended`)
      if (cutoff && !session.hasUncertainLogin)
        this.#reportViolation(
          'CUT-1',
          `${region} shows ${handle} of ${cutoff.subject}, which ${cutoff.region} had cut off`,
        )
    }
    await this.#checkSurvival(region, replica, session, cutoff)
  }

  /** Returns true if somebody may have used a superseded id, which ends the session with `reuse: 'end'`. */
  #mayBeReused({ ids }: KnownSession): boolean {
    return ids.length > 1 && Object.values(this.#plan.options).some(({ reuse }) => reuse === 'end')
  }

  /** True if there is no later login of the same subject. */
  #isLatestLogin({ login }: KnownSession): boolean {
    return this.#sessions.every((other) => other.login?.subject !== login!.subject || other.login.at <= login!.at)
  }

  /** True if the session may have been ended by `maxPerSubject`, which ends the oldest logins first. */
  #mayBeEvicted(region: string, session: KnownSession): boolean {
    const { maxPerSubject } = this.#plan.options[region]!.session!
    return maxPerSubject !== undefined && session.login !== undefined && !this.#isLatestLogin(session)
  }

  /** Checks that a session still exists, unless something may have ended it or its state is uncertain. */
  async #checkSurvival(
    region: string,
    replica: Replica,
    session: KnownSession,
    cutoff: Cutoff | undefined,
  ): Promise<void> {
    const { login, ids, handle } = session
    const mayBeEvicted = this.#mayBeEvicted(region, session)
    if (
      session.hasEnded ||
      session.mayHaveEnded ||
      session.hasUncertainLogin ||
      mayBeEvicted ||
      this.#mayBeReused(session) ||
      cutoff
    )
      return
    const hasSimultaneousCutoff = this.#cutoffs.some(
      ({ subject, at, except }) => login?.subject === subject && at === login.at && !except.includes(handle),
    )
    if (hasSimultaneousCutoff) return
    for (const { id, invalidFrom } of ids)
      if (invalidFrom === Number.POSITIVE_INFINITY && !(await this.#world.runUntilDone(replica.get(id))))
        this.#reportViolation('KEEP-1', `${region} does not show ${handle}, which nobody ended`)
  }
}

const collectSorted = async (list: AsyncIterable<SubjectSession>): Promise<SubjectSession[]> => {
  const sessions: SubjectSession[] = []
  for await (const session of list) sessions.push(session)
  return sessions.sort((a, b) => (a.handle < b.handle ? -1 : 1))
}
