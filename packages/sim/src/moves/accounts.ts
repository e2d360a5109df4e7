/**
 * Simulated users with accounts, for runs in which regions move. They log in on several devices, and end all their
 * sessions with a *cutoff* (`endSubject`). To read their own writes in another region, they pass the *position* that
 * their last write returned. checkers/accounts.ts tests the recorded answers.
 */
import { isSojournError, type Session, type SessionApi } from '@sojourn/core/internal'
import type { CallTarget } from '../world/calls.js'
import type { World } from '../world/world.js'
import type { AccountCall, Device } from './history.js'
import { ACCOUNT_LIFETIME_MS, type AccountStep } from './plan.js'

type CounterSession = Session<{ n: number }>

/** The state that a browser keeps: its session, and the position of its last write. */
interface Cookie {
  readonly device: Device
  position: string | undefined
  /** The counter's value at that position. */
  count: number
}

export class Accounts {
  readonly calls: AccountCall[] = []
  readonly #world: World
  readonly #highestWallClock: () => number
  /** The last login of each subject on each device. */
  readonly #cookies = new Map<string, Cookie>()

  /** @param highestWallClock returns the highest wall clock of all regions */
  constructor(world: World, highestWallClock: () => number) {
    this.#world = world
    this.#highestWallClock = highestWallClock
  }

  /** The subject and device of every login, for the final reads. */
  get loggedInDevices(): Pick<AccountStep, 'subject' | 'device'>[] {
    return [...this.#cookies.keys()].map((cookieKey) => JSON.parse(cookieKey))
  }

  /** Makes the call of a step, records its answer, and updates the device's cookie. */
  async perform(step: AccountStep, { api, wall }: CallTarget): Promise<void> {
    const { time, trace, unexpectedErrors } = this.#world
    const cookieKey = JSON.stringify({ subject: step.subject, device: step.device })
    const needsSession = step.call === 'count' || step.call === 'read'
    const cookie = needsSession ? this.#cookies.get(cookieKey) : undefined
    if (needsSession && cookie === undefined) return
    const call: AccountCall = {
      ...{ step, device: cookie?.device, minCount: cookie?.count, from: time.now, wallLow: wall[0] },
      ...{ until: undefined, code: undefined, count: undefined },
    }
    this.calls.push(call)
    const session = await makeCall(api, step, cookie).catch((error: unknown) => {
      if (!isSojournError(error)) unexpectedErrors.push(`${step.call} failed with ${(error as Error).stack}`)
      else if (error.code !== 'SESSION_NOT_FOUND' || error.mayHaveApplied) call.code = error.code
    })
    call.until = time.now
    call.count = session ? session.data.n : undefined
    const description = `user ${step.subject} ${step.call}${step.call === 'cutoff' ? '' : ` on device ${step.device}`}`
    trace.report(step.region, `${description} → ${call.code ?? call.count ?? (needsSession ? 'absent' : 'ok')}`)
    if (!session || step.call === 'read') return
    const lastWrite = { position: session.written, count: session.data.n }
    if (cookie) Object.assign(cookie, lastWrite)
    else this.#cookies.set(cookieKey, { ...lastWrite, device: this.#deviceOf(call, session) })
  }

  #deviceOf({ step: { subject, device, region }, from, until }: AccountCall, { id }: CounterSession): Device {
    const name = `device ${device} of user ${subject}`
    return { name, subject, id, region, from, until: until!, wallHigh: this.#highestWallClock() }
  }
}

const makeCall = async (
  api: SessionApi,
  step: AccountStep,
  cookie: Cookie | undefined,
): Promise<CounterSession | undefined> => {
  const { write } = step
  const subject = `user ${step.subject}`
  switch (step.call) {
    case 'login':
      return api.create({ n: 0 }, { subject, write, idleTimeout: ACCOUNT_LIFETIME_MS })
    case 'count':
      return api.increment(cookie!.device.id, '/n', 1, { write })
    case 'read':
      return api.get(cookie!.device.id, { read: 'local', after: cookie!.position })
    default:
      return void (await api.endSubject(subject, { write }))
  }
}
