/** One day of a shop: bots, a till with counters, and logins that end by every kind of logout. */
import { randomBytes } from 'node:crypto'
import type { Region } from '@sojourn/region'

const BOTS = 40
const MADE_UP_IDS = 10
/** The logins of a day that end by each kind of logout. */
const LOGINS_PER_KIND = 6
/** The users who log in every day, and log their other devices out. */
const REGULARS = 2

type Login = { readonly id: string; readonly handle: string; readonly subject: string; readonly sid: string }

const LOGOUTS: readonly ((region: Region, login: Login) => Promise<unknown>)[] = [
  (region, { id }) => region.end(id),
  (region, { handle }) => region.endHandle(handle),
  (region, { subject }) => region.endSubject(subject),
  (region, { subject, sid }) => region.endSubject(subject, { sid }),
]

/** The daily rates from which figures.ts calculates the number of tombstones. */
export const RATES = {
  ends: LOGOUTS.length * LOGINS_PER_KIND + REGULARS,
  loginsWithSid: LOGOUTS.length * LOGINS_PER_KIND,
  subjectLogouts: 2 * LOGINS_PER_KIND + REGULARS,
}

const randomText = (bytes = 16) => randomBytes(bytes).toString('base64url')
const times = <T>(count: number, work: (at: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, at) => work(at)))

export class Visitors {
  /** The ids that were logged out since the last check. Their idle timeout is long, so only the logout ends them. */
  readonly #ended: string[] = []
  readonly #regulars: string[] = []
  #till: string | undefined
  readonly #idleTimeout: number

  constructor(lifetimeMs: number) {
    this.#idleTimeout = lifetimeMs
  }

  async visit(region: Region): Promise<void> {
    await Promise.all([
      times(BOTS, () => region.create({ csrf: randomText(100) })),
      times(MADE_UP_IDS, () => region.end(`${randomText()}.${randomText()}`)),
      times(REGULARS, (at) => this.#returnAs(region, at)),
      ...LOGOUTS.map((logOut) => times(LOGINS_PER_KIND, () => this.#logInAndOut(region, logOut))),
      this.#sell(region),
    ])
  }

  async #logInAndOut(region: Region, logOut: (typeof LOGOUTS)[number]): Promise<void> {
    const [subject, sid] = [randomText(), randomText()]
    const { id, handle } = await region.create(
      { token: randomText(3_000) },
      { subject, auth: { sid }, idleTimeout: this.#idleTimeout },
    )
    await logOut(region, { id, handle, subject, sid })
    this.#ended.push(id)
  }

  async #returnAs(region: Region, at: number): Promise<void> {
    const { id } = await region.create({}, { subject: `regular ${at}`, idleTimeout: this.#idleTimeout })
    await region.endOthers(id)
    if (this.#regulars[at]) this.#ended.push(this.#regulars[at])
    this.#regulars[at] = id
  }

  async #sell(region: Region): Promise<void> {
    const open = this.#till && (await region.get(this.#till))
    const { id } = open || (await region.create({ cart: {} }, { idleTimeout: this.#idleTimeout }))
    this.#till = id
    await times(10, () => region.increment(id, `/cart/${randomText(6)}`, 1))
    await region.replace(id, { cart: {} })
  }

  /** Checks that all logouts hold in these regions, and that the regulars are logged in. @throws if not */
  async check(regions: readonly Region[]): Promise<void> {
    const ended = this.#ended.splice(0)
    for (const region of regions) {
      const countOpen = async (ids: string[]) =>
        (await Promise.all(ids.map((id) => region.get(id)))).filter(Boolean).length
      if ((await countOpen(ended)) > 0) throw new Error(`a logout does not hold in ${region.region}`)
      if ((await countOpen(this.#regulars)) < REGULARS) throw new Error(`a login is lost in ${region.region}`)
    }
  }
}
