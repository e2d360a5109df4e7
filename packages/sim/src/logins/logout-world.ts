/**
 * A world (one simulated run) in which the names of logins drift. Browsers log in through the real middleware, at a
 * provider that steps up, refreshes, logs out and retries. Meanwhile, the app changes its `subject`, the operator works
 * (operator.ts), and regions are cut off. The rules:
 * - After a receipt, no earlier login of that user or provider session opens a session in a region that holds it
 *   [CUT-3].
 * - A provider's logout of one session leaves the others, and later logins, alone [LOGOUT-3].
 */
import type { AnyData } from '@sojourn/core'
import { EVERY_SID, isSojournError } from '@sojourn/core/internal'
import { SessionMiddleware } from '@sojourn/middleware'
import { waysBetween } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import type { SimulatedRegion } from '../regions/region.js'
import { RegionWorld } from '../regions/world.js'
import type { Violation } from '../world/history.js'
import { KeyOperator } from './operator.js'
import { planOfLogins, REGIONS } from './plan.js'
import type { UnplannedRunResult } from './world.js'

const STEP_COUNT = 70
const ACTIONS = [
  ...(['grant', 'grant', 'grant', 'callback', 'callback', 'stepUp', 'stepUp', 'refresh', 'visit'] as const),
  ...(['providerLogout', 'providerLogout', 'retry', 'endSubject', 'cut', 'heal'] as const),
  ...(['rotate', 'rotate', 'addRegion', 'backUp', 'restore', 'deploy'] as const),
]

/** How the app's `subject` names a user. Each run ends with `id`. */
const NAMINGS = { none: undefined, email: (user: string) => `${user}@shop.invalid`, id: (user: string) => user }

interface Claims {
  readonly sub: string
  readonly sid?: string
  readonly acr: string
  readonly iat: number
}

/** A login that the provider has granted, with the cookie that the app has answered it with. */
interface Login {
  readonly user: string
  readonly sid: string
  readonly claims: Claims
  cookie: string | undefined
  /** The regions whose receipts say that it has ended. */
  readonly endedIn: Set<string>
}

/** A browser. The provider gives all its sessions the same `sid`, as Keycloak can. */
interface Device {
  readonly user: string
  readonly sid: string
  hasProviderSession: boolean
  /** The login whose callback is on its way. */
  granted: Login | undefined
  current: Login | undefined
}

/** A logout token. It has the user, the `sid`, or both. */
interface ProviderLogout {
  readonly user: string | undefined
  readonly sid: string | undefined
  readonly covers: readonly Login[]
}

/** Runs the world of a seed, and returns its violations and transcript. */
export const runLogouts = async (seed: number): Promise<UnplannedRunResult> => {
  const world = new LogoutWorld(seed)
  await world.play()
  return { seed, violations: world.violations, transcript: world.transcript }
}

class LogoutWorld {
  readonly violations: Violation[] = []
  readonly transcript: string[] = []
  readonly #random: Prng
  readonly #world: RegionWorld
  readonly #operator: KeyOperator
  readonly #logins: Login[] = []
  readonly #failedLogouts: ProviderLogout[] = []
  readonly #devices: Device[] = ['ada', 'bob'].flatMap((user) =>
    ['laptop', 'phone', 'tablet'].map((name) => {
      return { user, sid: `${user}'s ${name}`, hasProviderSession: false, granted: undefined, current: undefined }
    }),
  )
  readonly #firstNaming: keyof typeof NAMINGS
  #naming: keyof typeof NAMINGS
  #stepUps = 0

  constructor(seed: number) {
    this.#random = new Prng(`logouts ${seed}`)
    this.#world = new RegionWorld(planOfLogins(seed, this.#random, [undefined]))
    for (const name of REGIONS.slice(this.#random.pick([1, 2]))) this.#world.members.delete(name)
    this.#operator = new KeyOperator(this.#world, this.#random, (message) => this.#log(message))
    this.#firstNaming = this.#random.pick(['none', 'email', 'id'] as const)
    this.#naming = this.#firstNaming
  }

  #log(message: string): void {
    this.transcript.push(`${(this.#world.time.now / 1_000).toFixed(3).padStart(9)} ${message}`)
  }

  #reportViolation(rule: string, message: string): void {
    this.#log(`!!! [${rule}] ${message}`)
    this.violations.push({ rule, what: message })
  }

  async play(): Promise<void> {
    await this.#operator.start()
    for (let step = 0; step < STEP_COUNT; step++) {
      await this.#takeRandomStep()
      await this.#world.time.advance(this.#random.pick([2, 5, 50, 400, 3_000]))
    }
    if (!(await this.#operator.settle())) this.#reportViolation('CONV-5', `${this.#world.describeDisagreement()}`)
    await this.#checkEnded(this.#logins)
  }

  async #takeRandomStep(): Promise<void> {
    const region = this.#random.pick(this.#world.openRegions)
    const device = this.#random.pick(this.#devices)
    const actions = {
      grant: () => this.#grant(region, device),
      callback: () => this.#callback(region, this.#devices.find(({ granted }) => granted) ?? device),
      stepUp: () => this.#renewClaims(region, device, `level ${++this.#stepUps}`),
      refresh: () => this.#renewClaims(region, device),
      visit: () => this.#checkEnded(this.#logins.filter(({ sid }) => sid === device.sid)),
      providerLogout: () => this.#logOutAtProvider(region, device),
      retry: () => this.#failedLogouts[0] && this.#postLogout(region, this.#failedLogouts.shift()!),
      endSubject: () => this.#endSubject(region, device.user),
      cut: () => this.#world.network.cut(waysBetween([region.name], REGIONS), true),
      heal: () => this.#world.network.unblockAll(),
      rotate: () => this.#operator.rotate(),
      addRegion: () => this.#operator.addRegion(),
      backUp: () => this.#operator.backUp(),
      // A session that has no stored user yet does not show that a key is wrong.
      restore: () => this.#operator.restore(this.#firstNaming === 'id'),
      deploy: () => {
        // A deploy takes longer than a callback.
        if (this.#naming !== 'id') for (const each of this.#devices) each.granted = undefined
        this.#naming = 'id'
      },
    }
    const action = this.#random.pick(ACTIONS)
    this.#log(`${action}: ${region.name}, ${device.sid}`)
    await actions[action]()
  }

  /** Sends a request through the middleware. Returns the user that its handler saw, and the new cookie. */
  async #request(region: SimulatedRegion, cookie: string | undefined, handle?: (session: AnyData) => unknown) {
    const nameOf = NAMINGS[this.#naming]
    const middleware = new SessionMiddleware({
      sessions: region.replica!,
      clock: region.running!.ports.clock,
      random: region.running!.ports.random,
      ...(nameOf && { subject: ({ claims }) => claims && nameOf(claims.sub), auth: ({ claims }) => claims }),
    })
    const respond = async () => {
      const request = await middleware.open({ method: 'GET', headers: cookie ? { cookie } : {} })
      const user: string | undefined = (request.session as AnyData).claims?.sub
      await handle?.(request.session)
      const sessionCookie = (await request.close()).findLast((line) => line.startsWith(`${middleware.cookieName}=`))
      return { user, cookie: sessionCookie?.split(';')[0] ?? cookie }
    }
    return this.#world.runUntilDone(respond())
  }

  #newLogin(region: SimulatedRegion, { user, sid }: Device, acr: string, hasSid = true): Login {
    const claims = { sub: user, ...(hasSid && { sid }), acr, iat: Math.floor(region.machine.clock.wall / 1_000) }
    const login = { user, sid, claims, cookie: undefined, endedIn: new Set<string>() }
    this.#logins.push(login)
    return login
  }

  /** The provider issues an ID token. Its callback follows at once, or in a later step. */
  async #grant(region: SimulatedRegion, device: Device): Promise<void> {
    // A token's time has whole seconds, so one from the second of a logout counts as older.
    await this.#world.time.advance(1_000)
    device.hasProviderSession = true
    device.granted = this.#newLogin(region, device, 'level 0')
    if (this.#random.chance(0.6) && !(await this.#callback(region, device)))
      this.#reportViolation('LOGOUT-3', `${region.name} refuses a new login of ${device.sid}`)
  }

  /** Returns false if the login was refused. */
  async #callback(region: SimulatedRegion, device: Device): Promise<boolean> {
    const login = device.granted
    device.granted = undefined
    try {
      if (login === undefined) return true
      const logIn = (session: AnyData) => Object.assign(session, { claims: login.claims })
      login.cookie = (await this.#request(region, undefined, logIn)).cookie
      device.current = login
      await this.#checkEnded([login])
      return true
    } catch (error) {
      if (isSojournError(error, 'INVALID_OPTION') && error.option === 'auth.sid') return false
      throw error
    }
  }

  /** Stores the ID token of a refresh or, with a new `acr`, of a step-up. It may lack the `sid`. */
  async #renewClaims(region: SimulatedRegion, device: Device, acr?: string): Promise<void> {
    const { current, hasProviderSession } = device
    if (!current || !hasProviderSession || !(await this.#request(region, current.cookie)).user) return
    await this.#world.time.advance(1_000)
    const hasSid = this.#naming === 'none' || this.#random.chance(0.4)
    const login = this.#newLogin(region, device, acr ?? current.claims.acr, hasSid)
    const { cookie } = await this.#request(region, current.cookie, (session) => {
      if (!session.claims) return
      // A login with much data gets a new session, and otherwise only a new secret.
      Object.assign(session, { claims: login.claims }, this.#random.chance(0.5) && { note: 'x'.repeat(9_000) })
    })
    if (cookie?.split('!')[0] === current.cookie?.split('!')[0]) return void this.#logins.pop()
    login.cookie = cookie
    device.current = login
  }

  async #logOutAtProvider(region: SimulatedRegion, { user, sid }: Device): Promise<void> {
    if (this.#naming === 'none') return
    const token = this.#random.pick([
      { user, sid },
      { user, sid },
      { user: undefined, sid },
      { user, sid: undefined },
    ])
    const isCovered = (each: Login | Device) => (token.sid ? each.sid === sid : each.user === user)
    for (const device of this.#devices.filter(isCovered)) device.hasProviderSession = false
    // Unless the regions agree, the session of another device may end for an earlier reason.
    const others = this.#random.chance(0.5) && (await this.#operator.settle()) ? this.#devices : []
    const staying: Login[] = []
    for (const { current } of others)
      if (current && !isCovered(current) && (await this.#request(region, current.cookie)).user) staying.push(current)
    await this.#postLogout(region, { ...token, covers: this.#logins.filter(isCovered) })
    for (const login of staying)
      if (!(await this.#request(region, login.cookie)).user)
        this.#reportViolation('LOGOUT-3', `the logout of ${sid} in ${region.name} has ended ${login.sid}`)
  }

  async #postLogout(region: SimulatedRegion, logout: ProviderLogout): Promise<void> {
    const { user, sid = EVERY_SID, covers } = logout
    if (!(await this.#logOut(region, user, sid, covers))) this.#failedLogouts.push(logout)
  }

  async #endSubject(region: SimulatedRegion, user: string): Promise<void> {
    const covers = this.#logins.filter((login) => login.user === user && login.cookie)
    if (this.#naming !== 'none') await this.#logOut(region, user, undefined, covers)
  }

  /** Returns false if the call failed. */
  async #logOut(region: SimulatedRegion, user: string | undefined, sid: string | undefined, covers: readonly Login[]) {
    const options = { sid, write: this.#random.pick(['local', 'all'] as const) }
    try {
      const ending = region.replica!.endSubject(user && NAMINGS[this.#naming]!(user), options)
      const { regions } = await this.#world.runUntilDone(ending)
      this.#log(`logout of ${user ?? 'anybody'} with sid ${JSON.stringify(sid)}: ${JSON.stringify(regions)}`)
      for (const [name, state] of Object.entries(regions))
        for (const login of state === 'held' ? covers : []) login.endedIn.add(name)
    } catch (error) {
      if (isSojournError(error, 'INVALID_OPTION') && error.option === 'subjectKey') await this.#operator.setSubjectKey()
      else if (!isSojournError(error, 'QUORUM_UNMET') && !lacksSubject(error)) throw error
      return false
    }
    await this.#checkEnded(covers)
    return true
  }

  async #checkEnded(logins: readonly Login[]): Promise<void> {
    for (const { cookie, endedIn, sid } of logins)
      for (const name of cookie ? endedIn : [])
        if ((await this.#request(this.#world.regions.get(name)!, cookie)).user)
          this.#reportViolation('CUT-3', `${name} holds the logout of ${sid}, and lets it in`)
  }
}

/** True if a logout has failed because the region's middleware has so far had no `subject`. */
const lacksSubject = (error: unknown): boolean =>
  isSojournError(error, 'INVALID_OPTION') && error.option === 'subject' && error.mayHaveApplied === true
