/**
 * Simulates the visitors of a shop, so that the console of `sojourn dev` has something to show. They create sessions,
 * fill carts, log in and out, and sometimes use another region.
 */
import { type Client, openClient } from '@sojourn/client'
import { isSojournError, rejection, systemClock, systemRandom, Task } from '@sojourn/core/internal'
import { HOST, type RegionPlan } from './plan.js'

/** The interval between requests, across all visitors. */
const REQUEST_INTERVAL_MS = 40
/** The number of visitors swings between `min` and `max` once per period. */
const VISITORS = { min: 30, max: 60, periodMs: 240_000 }
/** Short, so that a user can watch sessions expire, and sample sessions do not linger in a `--data` directory. */
const IDLE_TIMEOUT = '1m'

/** The probability of each action in a request, in addition to touching the session. */
const CHANCE = { order: 0.15, login: 0.15, logout: 0.012, leave: 0.008, travel: 0.03 }

const USERS = ['ada', 'alan', 'barbara', 'edsger', 'frances', 'grace', 'katherine', 'leslie', 'margaret', 'radia']
const PRODUCTS = ['tea', 'honey', 'milk', 'bread']
const LOCALES = ['en-US', 'de-DE', 'ja-JP', 'pt-BR']
const DEVICES = [
  'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0',
  'Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36',
  'Mozilla/5.0 (iPhone; CPU iPhone OS 18_6 like Mac OS X) AppleWebKit/605.1.15 Version/18.6 Mobile/15E148 Safari/604.1',
  'Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Mobile Safari/537.36',
]

interface Visitor {
  readonly id: string
  readonly home: string
  readonly device: string
  readonly isLoggedIn: boolean
}

/** Returns a random number in [0, 1). */
const randomFraction = (): number => Buffer.from(systemRandom.bytes(2)).readUInt16BE() / 65_536
const randomIndex = ({ length }: readonly unknown[]): number => Math.floor(randomFraction() * length)
const pick = <T>(choices: readonly T[]): T => choices[randomIndex(choices)]!
const happens = (chance: number): boolean => randomFraction() < chance

const createVisitor = async (home: string, sessions: Client): Promise<Visitor> => {
  const device = pick(DEVICES)
  const { id } = await sessions.create({ locale: pick(LOCALES), cart: {} }, { device, idleTimeout: IDLE_TIMEOUT })
  return { id, home, device, isLoggedIn: false }
}

/** Makes one request of a visitor. Returns the visitor, or undefined if it has left. */
const simulateRequest = async (visitor: Visitor, sessions: Client): Promise<Visitor | undefined> => {
  const { id, device, isLoggedIn } = visitor
  if (happens(CHANCE.leave) || (await sessions.touch(id)) === undefined) return undefined
  if (happens(CHANCE.logout)) return void (await sessions.end(id))
  if (happens(CHANCE.order)) await sessions.increment(id, `/cart/${pick(PRODUCTS)}`)
  if (isLoggedIn || !happens(CHANCE.login)) return visitor
  const login = { subject: `${pick(USERS)}@example.net`, device, auth: { amr: ['pwd'] } }
  return { ...visitor, id: (await sessions.elevate(id, login)).id, isLoggedIn: true }
}

/** Starts the visitors. @returns a function that stops them */
export const startWorkload = (plan: readonly RegionPlan[], token: string, isUp: (region: string) => boolean) => {
  const connection = { maxReconnectDelay: '500ms' } as const
  const clients = new Map(
    plan.map(({ name, clients: port }) => [name, openClient({ url: `ws://${HOST}:${port}`, token, connection })]),
  )
  const task = new Task(systemClock)
  /** Visitors without a request in flight. */
  const idleVisitors: Visitor[] = []
  /** Counts visitors with a request in flight, too, so that requests cannot pile up at a hung region. */
  let visitorCount = 0
  /** Sends one request, from a new visitor or from a random idle one. */
  const sendNextRequest = (): void => {
    const runningRegions = [...clients.keys()].filter(isUp)
    if (runningRegions.length === 0) return
    // Add a visitor if there are fewer than the target, which follows a sine wave between `min` and `max`.
    const wave = (1 + Math.sin((2 * Math.PI * systemClock.monotonic()) / VISITORS.periodMs)) / 2
    const isNew = visitorCount < VISITORS.min + wave * (VISITORS.max - VISITORS.min)
    const [visitor] = isNew ? [] : idleVisitors.splice(randomIndex(idleVisitors), 1)
    if (isNew) visitorCount++
    else if (visitor === undefined) return
    const isAtHome = visitor && runningRegions.includes(visitor.home) && !happens(CHANCE.travel)
    const region = isAtHome ? visitor.home : pick(runningRegions)
    const sessions = clients.get(region)!
    const request = visitor ? simulateRequest(visitor, sessions) : createVisitor(region, sessions)
    // A Sojourn error means that the region has stopped or the session was ended. The visitor then leaves.
    const dropVisitor = (error: unknown) => (isSojournError(error) ? undefined : rejection(error))
    void task.track(request.catch(dropVisitor)).then((remainingVisitor) => {
      if (remainingVisitor) idleVisitors.push(remainingVisitor)
      else visitorCount--
    })
  }
  task.every(REQUEST_INTERVAL_MS, sendNextRequest)
  return () => Promise.all([task.close(), ...[...clients.values()].map((client) => client.close())])
}
