/** Users who count in their sessions and log out, at any process of a world. */
import type { Region } from '@sojourn/region'
import { expect } from 'vitest'
import type { MovingWorld, Running } from './moving-world.js'

interface Tracked {
  readonly id: string
  /** The increments that were acknowledged, and those whose outcome is unknown. */
  acknowledged: number
  unknown: number
  state: 'live' | 'ending' | 'ended'
}

export class MovingLoad {
  readonly sessions: Tracked[] = []
  /** The errors of calls at processes that were not killed. */
  readonly failures: string[] = []
  longestMs = 0
  readonly #world: MovingWorld
  readonly #users: Promise<void>[] = []
  #isStopped = false

  constructor(world: MovingWorld) {
    this.#world = world
  }

  async fill(region: Region, count: number): Promise<void> {
    for (const { id } of await Promise.all(Array.from({ length: count }, () => region.create({ n: 0 }))))
      this.sessions.push({ id, acknowledged: 0, unknown: 0, state: 'live' })
  }

  /** Each user has his own sessions, and makes one call at a time. */
  start(users: number, pauseMs: number): void {
    for (let user = 0; user < users; user++) this.#users.push(this.#use(user, users, pauseMs))
  }

  async #use(user: number, users: number, pauseMs: number): Promise<void> {
    const { random, running } = this.#world
    for (; !this.#isStopped; await this.#world.after(random.between(0, 2 * pauseMs))) {
      const own = this.sessions.filter(({ state }, at) => at % users === user && state === 'live')
      const awake = [...running].filter(({ host }) => !host.isPaused)
      if (awake.length === 0) continue
      const at = random.pick(awake)
      if (own.length === 0 || random.chance(0.15)) await this.#call(at, () => this.fill(at.region, 1))
      else await this.#change(at, random.pick(own), random.chance(0.1))
    }
  }

  async #change(at: Running, session: Tracked, isEnd: boolean): Promise<void> {
    if (isEnd) session.state = 'ending'
    const call = () => (isEnd ? at.region.end(session.id) : at.region.increment(session.id, '/n', 1))
    const isAnswered = await this.#call(at, call)
    if (isEnd && isAnswered) session.state = 'ended'
    else if (!isEnd) session[isAnswered ? 'acknowledged' : 'unknown']++
  }

  /** Returns false if the call failed, or its process was killed. */
  async #call({ host, name }: Running, call: () => Promise<unknown>): Promise<boolean> {
    const { time } = this.#world
    const startedAt = time.now
    const outcome = call().then(
      () => true,
      (error: Error & { code: string }) => {
        if (host.isAlive()) this.failures.push(`${name} at ${Math.round(time.now)}: ${error.code}: ${error.message}`)
        return false
      },
    )
    for (;;) {
      const isAnswered = await Promise.race([outcome, this.#world.after(100)])
      if (!host.isAlive()) return isAnswered === true
      this.longestMs = Math.max(this.longestMs, time.now - startedAt)
      if (isAnswered !== undefined) return isAnswered
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#users)
  }

  /** No acknowledged write is lost or made twice, and no logout is undone. */
  async check(region: Region): Promise<void> {
    const wrong = await Promise.all(
      this.sessions.map(async (session) => {
        const { acknowledged, unknown, state } = session
        const n = (await region.get(session.id))?.data.n as number | undefined
        const isRight =
          n === undefined ? state !== 'live' : state !== 'ended' && n >= acknowledged && n <= acknowledged + unknown
        return isRight ? [] : { ...session, n }
      }),
    )
    expect(wrong.flat()).toEqual([])
  }
}
