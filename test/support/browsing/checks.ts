/** Checks the requests and responses of a history against a user's expectations, independently of the store. */
import type { Limits } from './apps.js'
import { userOf } from './handler.js'
import { FIELDS, isLogin, isLogout, type Step } from './history.js'
import { type Exchange, FROM_CACHE } from './world.js'

const isBefore = (one: Exchange, other: Exchange) => one.arrivedAt < other.sentAt
const overlap = (one: Exchange, other: Exchange) => one !== other && !isBefore(one, other) && !isBefore(other, one)
const isOk = ({ status }: Exchange) => status === 200 || status === 204
/** A change of a counter or an array may fail if its answer is lost, because it cannot be repeated. */
const isRepeatable = (step: Step) => step !== 'count' && step !== 'flash' && step !== 'take'
const metOutage = ({ fault, steps }: Exchange) =>
  fault !== undefined && (fault !== 'loses' || !steps.every(isRepeatable))
const isRefused = ({ steps }: Exchange) => steps.includes('login too large')
const writes = ({ steps }: Exchange) => steps.some((step) => step !== 'pause')
const isSave = (step: Step) => step.startsWith('save')
const creates = ({ sentIds, setIds }: Exchange) => setIds.some((id) => id !== '' && !sentIds.includes(id))
const empties = (step: Step) => isLogout(step) || step === 'login with regenerate'

/** The step by which a request logs in or out. */
const identityStep = (exchange: Exchange) =>
  isRefused(exchange) ? undefined : exchange.steps.find((step) => isLogin(step) || isLogout(step))

const userAfter = (exchange: Exchange): string | undefined => {
  const step = identityStep(exchange)!
  return isLogout(step) ? undefined : userOf(exchange.name, step)
}

/** True if a request has waited with `lock` for the login or logout of another one, and sends the old cookie again. */
const resendsAfterLock = (late: Exchange, other: Exchange): boolean => {
  const step = identityStep(other)
  if (step === undefined || metOutage(other) || !(other.begunAt! < late.begunAt!)) return false
  const hadLock = !other.steps.slice(0, other.steps.indexOf(step)).some(isSave)
  const isEnded = (id: string) => late.sentIds.includes(id) && other.sentIds.includes(id) && !other.setIds.includes(id)
  return hadLock && late.setIds.every(isEnded)
}

/** The values of the steps of one kind that outlast their request. */
const valuesOf = ({ name, steps }: Exchange, kind: Step): string[] =>
  steps.flatMap((step, index) => (step === kind && !steps.slice(index).some(empties) ? `${name}.${index}` : []))

/** The exchanges of one browser with the app. */
class Browsing {
  readonly #all: readonly Exchange[]
  readonly #limits: Limits
  readonly #identities: readonly Exchange[]

  constructor(all: readonly Exchange[], limits: Limits) {
    this.#all = all
    this.#limits = limits
    this.#identities = all.filter(identityStep)
  }

  *faults(): Generator<string> {
    for (const exchange of this.#all) {
      const { name, seen, status, kind } = exchange
      if (!isOk(exchange) && !isRefused(exchange) && !metOutage(exchange)) yield `${name} fails with status ${status}`
      if (seen === null) yield `${name} has no body`
      // A browser that withholds its cookie, and an app that cannot read, know no user.
      if (!seen || kind === 'return' || metOutage(exchange)) continue
      yield* this.#userFaults(exchange)
      yield* this.#dataFaults(exchange)
      yield* this.#messageFaults(exchange)
    }
  }

  /** True if the user was told that it worked. */
  #isAnswered(exchange: Exchange): boolean {
    return isOk(exchange) && !isRefused(exchange) && !(this.#limits.answersEarly && metOutage(exchange))
  }

  /** True if the browser was idle for so long between two requests that its session may have expired. */
  #mayExpire(from: Exchange, to: Exchange): boolean {
    const isUse = (each: Exchange) =>
      isOk(each) && !metOutage(each) && !isRefused(each) && (each.kind === 'page' || each.kind === 'beacon')
    // A request that changes nothing and fails to renew, or that lacks the cookie, is no use.
    const start = isUse(from) || (identityStep(from) && from.setIds.length > 0) ? from.time : Number.NEGATIVE_INFINITY
    const uses = this.#all.filter((each) => isUse(each) && each.time <= to.time && each !== to)
    const first = Math.max(start, ...uses.filter(({ time }) => time <= from.time).map(({ time }) => time))
    const times = [Math.max(first, 0), ...uses.map(({ time }) => time).filter((time) => time > from.time), to.time]
    return times.some((time, index) => index > 0 && time - times[index - 1]! > 0.999)
  }

  /** True if a request's cookie has come with a response that had left before the creation of its session failed. */
  #hasUnstoredCookie({ sentIds }: Exchange): boolean {
    const failed = this.#all.filter((each) => creates(each) && metOutage(each) && !isOk(each))
    return this.#limits.answersEarly === true && failed.some(({ setIds }) => setIds.some((id) => sentIds.includes(id)))
  }

  /**
   * True if a response may replace the cookie of another one, and no server can know it: its request had no cookie, or it
   * was already on its way.
   */
  #replacesBlindly(late: Exchange, other: Exchange): boolean {
    if (late === other || late.setIds.length === 0 || isBefore(late, other)) return false
    const { answersEarly, foreignCookies, seesOnlyCookie, lock } = this.#limits
    if (lock && resendsAfterLock(late, other)) return false
    if (late.kind === 'return' && (foreignCookies || seesOnlyCookie)) return true
    const isLast = late.arrivedAt > other.arrivedAt || other.setIds.length === 0
    if (!overlap(late, other) || !isLast) return false
    const hadNone = (late.lacksCookie || this.#hasUnstoredCookie(late)) && late.kind !== 'return'
    const checkedAt = answersEarly || seesOnlyCookie ? late.sentAt : late.handledAt
    const wasSaved = late.setIds.some((id) => late.sentIds.includes(id)) && checkedAt < other.answeredAt
    // A login without a cookie cannot end the other session of its browser.
    return foreignCookies || hadNone || wasSaved || (other.lacksCookie === true && late.kind !== 'return')
  }

  *#userFaults(page: Exchange): Generator<string> {
    const begun = this.#identities.filter((each) => each !== page && each.sentAt < page.arrivedAt)
    const answered = begun.filter((each) => this.#isAnswered(each) && isBefore(each, page))
    const latest = begun.filter((each) => !answered.some((later) => isBefore(each, later)))
    const { user } = page.seen!
    const isReplaced = (each: Exchange) =>
      this.#all.some((late) => late.sentAt < page.sentAt && this.#replacesBlindly(late, each))
    if (user !== undefined) {
      if (latest.some((each) => userAfter(each) === user)) return
      // The browser has two sessions, and a response brings back the one that the login or logout did not have.
      const isOther = (late: Exchange, each: Exchange) =>
        overlap(late, each) && late.setIds.some((id) => id !== '' && !each.sentIds.includes(id))
      if (latest.some((each) => this.#all.some((late) => isOther(late, each) && this.#replacesBlindly(late, each))))
        return
      yield `${page.name} is logged in as ${user} after ${latest.map(({ name }) => name).join(', ')}`
      return
    }
    const [login, another] = latest
    if (login === undefined || another !== undefined || !answered.includes(login) || !userAfter(login)) return
    const isContested = this.#identities.some((each) => overlap(each, login))
    if (!isContested && !isReplaced(login) && !this.#mayExpire(login, page) && !this.#isSpoiled(login, page))
      yield `${page.name} is a guest after the login ${login.name}`
  }

  /** True if a refused login may have taken the session with it, because its response had left. */
  #isSpoiled(from: Exchange, to: Exchange): boolean {
    const between = this.#all.filter((each) => !isBefore(each, from) && each.sentAt < to.arrivedAt)
    return between.some((each) => isRefused(each) && this.#limits.answersEarly)
  }

  /** True if nothing has ended the session in which a request wrote, up to a later page. */
  #isKept(write: Exchange, page: Exchange): boolean {
    if (!this.#isAnswered(write) || metOutage(write) || !isBefore(write, page) || this.#mayExpire(write, page))
      return false
    // express-session has no session after a logout.
    if (this.#limits.foreignCookies && write.steps.some(isLogout)) return false
    if (write.kind === 'return' || this.#isSpoiled(write, page)) return false
    // The write came with the id of a refused login, and a slower response has brought the previous session back.
    const isUndone = (login: Exchange) =>
      isRefused(login) &&
      login.setIds.some((id) => write.sentIds.includes(id) && page.sentIds.some((sent) => login.sentIds.includes(sent)))
    if (this.#limits.answersEarly && write.hasSpare && this.#all.some(isUndone)) return false
    const readsAtOnce = !this.#limits.readsLate && page.sentIds.length === 1
    const ends = (other: Exchange): boolean => {
      if (other === page || isBefore(other, write) || isBefore(page, other)) return false
      // The page came in time, however long it has waited since, unless it has waited for a logout.
      const isDestroyed = this.#limits.lock && other.steps.some(isLogout)
      if (readsAtOnce && !isDestroyed && !overlap(other, write) && page.sentAt < other.switchedAt!) return false
      const step = identityStep(other)
      const isAlone = !this.#all.some((each) => overlap(each, other))
      // Requests that overlap may each begin a session. The browser keeps one.
      if (creates(other) && this.#all.some((each) => overlap(each, other) && creates(each))) return true
      if (other === write) return false
      // express-session sends the cookie of an earlier session again.
      const hasOtherId = other.setIds.some((id) => ![...write.sentIds, ...write.setIds].includes(id))
      if (this.#limits.foreignCookies && hasOtherId && this.#replacesBlindly(other, write)) return true
      if (this.#identities.some((each) => overlap(other, each) && this.#replacesBlindly(other, each))) return true
      // The write's session began without a cookie, and a response that was on its way brings the previous one back.
      const isBeginning = (each: Exchange) =>
        each.kind === 'return' && each.setIds.some((id) => write.sentIds.includes(id))
      const isDisplaced = (each: Exchange) => isBeginning(each) && this.#replacesBlindly(other, each)
      if (write.hasSpare && hasOtherId && this.#all.some(isDisplaced)) return true
      // A login keeps the data, if the browser sent its cookie.
      if (step)
        return empties(step) || !isAlone || other.kind === 'return' || !this.#isAnswered(other) || metOutage(other)
      const replacesSpare = write.hasSpare === true && !identityStep(write) && creates(other)
      return other.kind === 'return' && (replacesSpare || this.#replacesBlindly(other, write))
    }
    const isReplaced = identityStep(write) && this.#all.some((late) => this.#replacesBlindly(late, write))
    return !isReplaced && !this.#all.some(ends)
  }

  *#dataFaults(page: Exchange): Generator<string> {
    const begun = this.#all.filter((each) => each !== page && each.sentAt < page.arrivedAt)
    const kept = begun.filter((each) => writes(each) && this.#isKept(each, page))
    for (const field of FIELDS)
      for (const write of kept) {
        const value = valuesOf(write, `write ${field}`).at(-1)
        const shown = page.seen![field]
        const isLater = (other: Exchange) => other !== write && !isBefore(other, write) && shown?.startsWith(other.name)
        if (value !== undefined && shown !== value && !begun.some(isLater))
          yield `${page.name} has ${field} = ${shown} after the write ${value}`
      }
    const least = kept.flatMap((each) => valuesOf(each, 'count')).length
    const most = begun.flatMap(({ steps }) => steps).filter((step) => step === 'count').length
    const { views = 0 } = page.seen!
    if (views > most || views < least) yield `${page.name} counts ${views} views, not ${least} to ${most}`
  }

  *#messageFaults(page: Exchange): Generator<string> {
    const { taken } = page.seen!
    const isSwapped = (message: string, next: string) => next.slice(0, 3) === message.slice(0, 3) && next < message
    if (taken.some((message, at) => taken.slice(at).some((next) => isSwapped(message, next))))
      yield `${page.name} shows messages out of order: ${taken}`
    const first = page.steps.indexOf('take')
    if (first < 0 || page.steps.slice(0, first).some(empties)) return
    const takers = this.#all.filter((each) => each.steps.includes('take') && each.sentAt < page.arrivedAt)
    // connect-flash keeps messages in an array, which merges as a whole.
    if (this.#limits.foreignCookies && this.#all.some((one) => this.#all.some((other) => overlap(one, other)))) return
    for (const write of this.#all.filter((each) => each.steps.includes('flash') && this.#isKept(each, page)))
      for (const message of valuesOf(write, 'flash'))
        if (!takers.some((each) => (each.seen ? each.seen.taken.includes(message) : !isBefore(each, write))))
          yield `${page.name} lacks the message ${message}`
  }
}

/** Returns a sentence for each broken expectation. */
export const faultsOf = (exchanges: readonly Exchange[], limits: Limits): string[] => {
  const owners = new Map<string, number>()
  const faults: string[] = []
  for (const { name, browser, setIds } of exchanges.toSorted((one, other) => one.arrivedAt - other.arrivedAt))
    for (const id of setIds.filter(Boolean)) {
      if (!owners.has(id)) owners.set(id, browser)
      if (owners.get(id) !== browser) faults.push(`${name} gets the cookie of the other browser`)
    }
  for (const browser of [0, 1]) {
    const own = exchanges.filter((each) => each.browser === browser && each.status !== FROM_CACHE)
    faults.push(...new Browsing(own, limits).faults())
  }
  return faults
}
