/** Traffic for a cluster that is being upgraded, with a ledger of all that it has confirmed. */
import { setTimeout as pause } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Session } from 'sojourn'
import { until } from '../until.js'
import type { AppOfRelease } from './app-of-release.js'

/** Makes a session large enough that a directory splits its row into a head and a body. */
const NOTE = 'n'.repeat(1_000)
const EVERYWHERE = { write: 'all', timeout: '1m' }
/** Leaves processor time for the processes that are starting. */
const PAUSE_MS = 500

/** The user and data that an id must open, or nothing for an id that a login or a logout has ended. */
type Entry = readonly [id: string, expected: { readonly subject?: string; readonly data: object } | undefined]

/** Concurrent items may have any order. */
const contentOf = (session: Session | undefined): Entry[1] =>
  session && {
    ...(session.subject !== undefined && { subject: `${session.subject}` }),
    data: { ...session.data, list: [...(session.data.list as string[])].sort() },
  }

/** In each round, all apps edit one session at the same moment, and each logs a user in. Every other user logs out. */
export class UpgradeTraffic {
  readonly #apps: Set<AppOfRelease>
  readonly #ledger: Entry[] = []
  readonly #running: Promise<void>
  #round: Promise<void> = Promise.resolve()
  #roundCount = 0
  #checkedCount = 0
  #isStopped = false
  #failure: unknown

  constructor(apps: readonly AppOfRelease[]) {
    this.#apps = new Set(apps)
    this.#running = this.#run().catch((error: unknown) => {
      this.#failure = error
    })
  }

  /** Takes an app out of the traffic while it restarts, as a load balancer does. */
  async without(app: AppOfRelease, restart: () => Promise<void>): Promise<void> {
    this.#apps.delete(app)
    await this.#round
    await restart()
    this.#apps.add(app)
  }

  /** Waits for a whole further round, and then until the readers show all that was confirmed since the last check. */
  async check(readers: readonly AppOfRelease[], event: string): Promise<void> {
    const awaited = this.#roundCount + 2
    await until(() => this.#failure || this.#roundCount >= awaited, `the traffic after ${event}`)
    const entries = this.#ledger.slice(this.#checkedCount)
    this.#checkedCount = this.#ledger.length
    await this.#expect(entries, readers, event)
  }

  /** Stops the traffic, and looks for the whole ledger at each reader. */
  async end(readers: readonly AppOfRelease[]): Promise<void> {
    this.#isStopped = true
    await this.#running
    await this.#expect(this.#ledger, readers, 'the end')
  }

  async #expect(entries: readonly Entry[], readers: readonly AppOfRelease[], event: string): Promise<void> {
    if (this.#failure) throw new Error(`a call failed before ${event}: ${this.#failure}`, { cause: this.#failure })
    const findAt = async (reader: AppOfRelease) => {
      for (const [id, expected] of entries) {
        let found: Entry[1]
        const isThere = async () => {
          found = contentOf(await reader.call('get', id))
          return isDeepStrictEqual(found, expected)
        }
        const shown = (content: Entry[1]) => JSON.stringify(content)?.replace(NOTE, '…')
        await until(isThere, () => `${shown(expected)} at ${reader.name} after ${event}. It has ${shown(found)}`)
      }
    }
    await Promise.all(readers.map(findAt))
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      this.#round = this.#play([...this.#apps])
      await this.#round
      this.#roundCount++
      await pause(PAUSE_MS)
    }
  }

  async #play(apps: readonly AppOfRelease[]): Promise<void> {
    const creator = apps[this.#roundCount % apps.length]!
    const outcomes = await Promise.allSettled([
      this.#editTogether(creator, apps),
      ...apps.map((app) => this.#logIn(app)),
    ])
    // A `fetch` client does not repeat a write that a stopping server may have received. It stays out of the ledger.
    for (const outcome of outcomes)
      if (
        outcome.status === 'rejected' &&
        !(outcome.reason.code === 'CONNECTION_LOST' && /fetch/.test(outcome.reason.message))
      )
        throw outcome.reason
  }

  async #editTogether(creator: AppOfRelease, apps: readonly AppOfRelease[]): Promise<void> {
    const { id } = await creator.call<Session>('create', { note: NOTE, list: ['first'], count: 0 }, EVERYWHERE)
    const calls = apps.flatMap((app) => [app.call('append', id, app.name), app.call('increment', id, '/count')])
    await Promise.allSettled(calls)
    await Promise.all(calls)
    const list = ['first', ...apps.map(({ name }) => name)].sort()
    this.#ledger.push([id, { data: { note: NOTE, list, count: apps.length } }])
  }

  async #logIn(app: AppOfRelease): Promise<void> {
    const subject = `user ${this.#roundCount} of ${app.name}`
    const data = { note: NOTE, list: ['tea'] }
    const guest = await app.call<Session>('create', data)
    const { id } = await app.call<Session>('elevate', guest.id, { subject, auth: { amr: ['pwd'], sid: subject } })
    const logsOut = this.#roundCount % 2 === 1
    if (logsOut) await app.call('endSubject', subject)
    this.#ledger.push([guest.id, undefined], [id, logsOut ? undefined : { subject, data }])
  }
}
