/**
 * The model of one session, which shares no code with the product. It keeps every write for ever, and knows the regions
 * that have received each. A region's state follows from those writes and the time, by the rules of the specification.
 * All times are in minutes.
 *
 * It predicts neither the order of items nor a race between a login and a logout everywhere, and the idle timeout never
 * changes during a partition. It allows for writes that are lost with an expired session, but the regions must agree.
 */
import type { Name } from './histories.js'

export const IDLE_TIMEOUT = 30
export const MAX_LIFETIME = 90
/** The absolute lifetime that a login asks for. */
export const LOGIN_LIFETIME = 45
export const PURGE_GRACE = 10

export type Shop = { cart: number[]; views?: number | undefined; theme?: number | undefined }

export interface Write {
  /** Null deletes the theme. */
  readonly theme?: number | null | undefined
  readonly views?: number | undefined
  readonly added?: readonly number[]
  readonly removed?: number
  readonly renewal?: { readonly timeout: number; readonly deadline: number } | undefined
  /** A creation or a login: the only id that opens the session from now on, and the absolute deadline. */
  readonly login?: { readonly id: string; readonly device: string | undefined; readonly deadline: number }
  readonly end?: { readonly keptUntil: number }
}

interface LoggedWrite extends Write {
  readonly time: number
  /** The writes that its region had received. All other earlier ones are concurrent. */
  readonly seen: readonly LoggedWrite[]
  readonly holders: Set<Name>
}

/** A logout of a user everywhere. It ends the sessions with a login up to its time, once a region has both. */
export interface SubjectEnd {
  readonly time: number
  readonly holders: Set<Name>
}

export class SessionModel {
  readonly handle: string
  /** No login extends the session beyond this time, so its tombstone must stay until then. */
  readonly lastPossibleDeadline: number
  /**
   * False once a region has collected the session with writes that it could not send, while another kept the session.
   * Those writes may be lost, or be sent from its journal. Either way, the regions must agree without anti-entropy.
   */
  isPredictable = true
  /** Oldest first. No two have the same time. */
  readonly #writes: LoggedWrite[] = []

  constructor(handle: string, firstDeadline: number) {
    this.handle = handle
    this.lastPossibleDeadline = firstDeadline + MAX_LIFETIME
  }

  /** All ids that the session ever had. */
  get ids(): string[] {
    return this.#writes.flatMap(({ login }) => login?.id ?? [])
  }

  add(at: Name, time: number, write: Write): void {
    this.#writes.push({ ...write, time, seen: this.#writesIn(at), holders: new Set([at]) })
  }

  /** Gives each of these regions the writes of the others. */
  replicate(side: readonly Name[], now: number): void {
    const states = side.map((name) => this.stateIn(name, now).state)
    const keepers = side.filter((_, index) => states[index] !== 'unknown')
    const hasData = keepers.length > 0 && !states.includes('ended')
    for (const { holders } of this.#writes) {
      if (!side.some((name) => holders.has(name))) continue
      if (hasData && !keepers.some((name) => holders.has(name))) this.isPredictable = false
      for (const name of side) holders.add(name)
    }
  }

  /**
   * [CUT-1] Applies a logout of the user that these regions have, after {@link replicate}. Returns true if it has ended
   * the session. The outcome is open if it races a later login, or the garbage collection of an expired session.
   */
  endBy({ time }: SubjectEnd, side: readonly Name[], now: number): boolean {
    const at = side[0]!
    const writes = this.#writesIn(at)
    // A creation has no device, and no user.
    const logins = writes.filter(({ login }) => login?.device !== undefined)
    if (writes.some(({ end }) => end) || !logins.some((login) => login.time <= time)) return false
    if (this.stateIn(at, now).state !== 'live' || logins.at(-1)!.time > time) {
      this.isPredictable = false
      return false
    }
    this.add(at, now, { end: { keptUntil: this.lastPossibleDeadline } })
    this.replicate(side, now)
    return true
  }

  stateIn(at: Name, now: number) {
    const writes = this.#writesIn(at)
    const { login } = writes.findLast((write) => write.login) ?? {}
    const id = login?.id ?? this.ids[0]!
    if (writes.length === 0) return { state: 'unknown', id } as const

    // [END-1] An end beats every other write. [EXP-4] A record goes `purgeGrace` after any region could show it.
    const ends = writes.flatMap(({ end }) => end?.keptUntil ?? [])
    const lastIdleDeadline = Math.max(...writes.map(({ renewal }) => renewal?.deadline ?? 0))
    const keptUntil = ends.length > 0 ? Math.max(...ends) : Math.min(lastIdleDeadline, this.lastPossibleDeadline)
    if (now >= keptUntil + PURGE_GRACE) return { state: 'unknown', id } as const
    if (ends.length > 0) return { state: 'ended', id } as const

    // [EXP-1] [EXP-2] [CRED-3] The latest renewal and the latest login win, and each has its deadline.
    const { renewal, time: lastUsedAt } = writes.findLast((write) => write.renewal)!
    const expiresAt = Math.min(renewal!.deadline, login!.deadline)
    const cause = expiresAt === login!.deadline ? 'absolute' : 'idle'
    if (now >= expiresAt) return { state: 'expired', id, expiresAt, cause } as const
    const { device } = login!
    return { state: 'live', id, expiresAt, lastUsedAt, device, renewal: renewal!, ...mergeData(writes) } as const
  }

  #writesIn(name: Name): LoggedWrite[] {
    return this.#writes.filter(({ holders }) => holders.has(name))
  }
}

export type Prediction = ReturnType<SessionModel['stateIn']>
export type LivePrediction = Extract<Prediction, { state: 'live' }>

const mergeData = (writes: readonly LoggedWrite[]) => {
  // [LATER-1] A write replaces the values that it has seen. Of the remaining ones, the latest wins.
  const ofTheme = writes.filter(({ theme }) => theme !== undefined)
  const themes = ofTheme.flatMap((write) =>
    ofTheme.some(({ seen }) => seen.includes(write)) ? [] : (write.theme ?? []),
  )
  // [LIST-1] [DOC-3] Each item stays until it is removed, and increments add up.
  const items = writes.flatMap(({ added = [] }) => added)
  const cart = items.filter((item) => !writes.some(({ removed }) => removed === item))
  const views = writes.reduce((sum, { views = 0 }) => sum + views, 0) || undefined
  return { data: { theme: themes.at(-1), views, cart }, hasConflict: themes.length > 1 }
}
