/** The body of the app's responses. */
export interface Shown {
  readonly user: string | null
  readonly cart: readonly string[]
}

export interface Edit {
  readonly add?: string
  readonly remove?: string
}

/** What a region has acknowledged or shown, and so may never take back. */
interface Knowledge {
  login: 'unknown' | 'live' | 'ended'
  /** Until this time, the session cannot have expired there. */
  liveUntil: number
  readonly added: Set<string>
  readonly removed: Set<string>
}

export interface Login {
  readonly user: string
  readonly region: string
  readonly cart: readonly string[]
  /** The time before its request was sent. */
  readonly at: number
  /** A login or a change keeps the session alive for at least this long, */
  readonly idleMs: number
  /** but not beyond this time after the login. */
  readonly lifetimeMs: number
}

/** Every item is added at most once. A request without an answer may take effect at any later time, or never. */
export class Ledger {
  readonly #login: Login
  readonly #regions = new Map<string, Knowledge>()
  readonly #mayBeAdded: Set<string>
  readonly #mayBeRemoved = new Set<string>()
  #mayHaveEnded = false

  constructor(login: Login) {
    this.#login = login
    this.#mayBeAdded = new Set(login.cart)
    const home = this.#of(login.region)
    home.login = 'live'
    for (const item of login.cart) home.added.add(item)
  }

  #of(region: string): Knowledge {
    const liveUntil = this.#login.at + this.#login.idleMs
    const known = this.#regions.get(region) ?? { login: 'unknown', liveUntil, added: new Set(), removed: new Set() }
    this.#regions.set(region, known)
    return known
  }

  /** Call it when a region is removed: a new one of that name has shown nothing yet. */
  forget(region: string): void {
    this.#regions.delete(region)
  }

  loginIn(region: string): Knowledge['login'] {
    return this.#of(region).login
  }

  /** The items that the region has, and that no request has tried to remove. */
  cartIn(region: string): string[] {
    return [...this.#of(region).added].filter((item) => !this.#mayBeRemoved.has(item))
  }

  /** True if the region has shown everything that any region has. */
  isCurrentIn(region: string): boolean {
    const own = this.#of(region)
    return [...this.#regions.values()].every(
      ({ login, added, removed }) =>
        own.login === 'live' &&
        login !== 'ended' &&
        [...added].every((item) => own.added.has(item) || this.#mayBeRemoved.has(item)) &&
        [...removed].every((item) => own.removed.has(item) || !own.added.has(item)),
    )
  }

  /** Call it before a logout is sent. Call its result when the logout is acknowledged. */
  beginLogout(region: string): () => void {
    this.#mayHaveEnded = true
    return () => {
      this.#of(region).login = 'ended'
    }
  }

  /** Call it before a request is sent. Its result takes the answer, and returns the broken rules. */
  begin(region: string, sentAt: number, edit: Edit = {}): (shown: Shown, answeredAt: number) => string[] {
    if (edit.add) this.#mayBeAdded.add(edit.add)
    if (edit.remove) this.#mayBeRemoved.add(edit.remove)
    const known = this.#of(region)
    // Overlapping requests need not see each other.
    const before = { ...known, added: new Set(known.added), removed: new Set(known.removed) }
    return (shown, answeredAt) => {
      if (shown.user === null) return this.#judgeGuest(known, before, answeredAt, shown, edit)
      if (shown.user !== this.#login.user) return [`[WEB-6] ${this.#login.user} sees the session of ${shown.user}`]
      if (before.login === 'ended') return ['[END-1] the session is live after its end']
      if (known.login === 'unknown') known.login = 'live'
      const { at, idleMs, lifetimeMs } = this.#login
      if (edit.add) known.liveUntil = Math.max(known.liveUntil, Math.min(sentAt + idleMs, at + lifetimeMs))
      return this.#judgeCart(known, before, shown.cart, edit)
    }
  }

  #judgeGuest(known: Knowledge, before: Knowledge, now: number, { cart }: Shown, { add }: Edit): string[] {
    // The item went into a new session of a guest.
    if (add) this.#mayBeAdded.delete(add)
    if (cart.some((item) => item !== add)) return [`[WEB-6] a guest sees the cart ${cart}`]
    if (before.login !== 'live') return []
    if (this.#mayHaveEnded) known.login = 'ended'
    return this.#mayHaveEnded || now >= before.liveUntil ? [] : ['[GUAR-2] a live session is gone']
  }

  #judgeCart(known: Knowledge, before: Knowledge, cart: readonly string[], { add, remove }: Edit): string[] {
    const broken: string[] = []
    if (new Set(cart).size < cart.length) broken.push(`[LIST-3] an item appears twice in ${cart}`)
    for (const item of cart) {
      if (!this.#mayBeAdded.has(item)) broken.push(`[WEB-6] nobody has added ${item}`)
      else if (before.removed.has(item) || item === remove) broken.push(`[GUAR-2] the removed ${item} is back`)
      known.added.add(item)
    }
    for (const item of add ? [...before.added, add] : before.added) {
      if (cart.includes(item)) continue
      if (this.#mayBeRemoved.has(item)) known.removed.add(item)
      else broken.push(`[KEEP-1] ${item} is lost`)
    }
    return broken
  }
}
