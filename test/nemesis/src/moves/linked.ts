import { join } from 'node:path'
import type { RegionOptions } from '@sojourn/region'
import { freePort } from '../free-port.js'
import { atRate, newSignal, pause, until } from '../pause.js'
import { Contenders } from '../processes/contenders.js'
import type { Fleet } from '../processes/fleet.js'
import type { Member } from '../processes/member.js'
import { Visitors } from '../processes/visitors.js'
import { oneOf } from '../random.js'
import { REGIONS } from '../wires.js'
import { addressOf, BURST_MS, COMMON, type Figure, none, type Run, tracedFleet } from './run.js'

const SHARDS = [4, 16]
const VISITORS = 8
const THINK_MS = 50
const IDLE_SESSIONS = 1_000
const TRIPS_A_SECOND = 10
const MAX_PAUSE_MS = 5_000

/** One region is on PostgreSQL, and the writes of another one wait for a majority. */
const optionsOf = (run: Run, at: number, ports: readonly number[]): RegionOptions => {
  const region = REGIONS[at]!
  const peers = REGIONS.flatMap((name, other) => (other === at ? [] : [[name, `ws://127.0.0.1:${ports[other]}`]]))
  return {
    ...{ ...COMMON, region, shards: 1, processes: { host: '127.0.0.1' } },
    location: region === 'us' ? addressOf(run, region) : join(run.directory, region),
    listen: { port: ports[at]! },
    peers: Object.fromEntries(peers),
    consistency: { write: region === 'ap' ? 'majority' : 'local' },
  }
}

/** Users who log in at one region, and log out at another while a third one writes. They time the links. */
class Travellers {
  readonly loggedOut: string[] = []
  readonly lost: string[] = []
  longestMs = 0
  readonly #run: Run
  readonly #fleets: readonly Fleet[]
  readonly #over = newSignal()
  readonly #trips: Promise<void>

  constructor(run: Run, fleets: readonly Fleet[]) {
    const travel = () => this.#travel().catch(({ message }: Error) => this.lost.push(message))
    this.#run = run
    this.#fleets = fleets
    this.#trips = atRate(TRIPS_A_SECOND, this.#over.signal, travel)
  }

  #make(fleet: Fleet, ...call: Parameters<Member['make']>) {
    return oneOf(fleet.running(), this.#run.random).make(...call)
  }

  async #travel(): Promise<void> {
    const first = Math.floor(this.#run.random() * REGIONS.length)
    const [home, away, third] = REGIONS.map((_, at) => this.#fleets[(first + at) % REGIONS.length]!)
    const { value: id } = await this.#make(home!, 'create', { n: 0 })
    if (typeof id !== 'string') return
    await this.#spread('a login', id, true)
    const [ended] = await Promise.all([this.#make(away!, 'end', id), this.#make(third!, 'increment', id, '/n')])
    if (ended.error !== undefined) return
    this.loggedOut.push(id)
    await this.#spread('a logout', id, false)
  }

  async #spread(what: string, id: string, isLive: boolean): Promise<void> {
    const start = performance.now()
    const hasIt = async (fleet: Fleet) => {
      const { value, error } = await this.#make(fleet, 'get', id)
      return error === undefined && (value !== undefined) === isLive
    }
    await Promise.all(this.#fleets.map((fleet) => until(`${what} to reach all regions`, () => hasIt(fleet))))
    const ms = performance.now() - start
    if (ms > this.longestMs + 200) this.#run.trace(`${what} took ${Math.round(ms)} ms to reach all regions`)
    this.longestMs = Math.max(this.longestMs, ms)
  }

  async stop(): Promise<void> {
    this.#over.abort()
    await this.#trips
  }
}

export const linked = async (run: Run): Promise<Figure[]> => {
  const ports = await Promise.all(REGIONS.map(freePort))
  const fleets = REGIONS.map((_, at) => tracedFleet(run, optionsOf(run, at, ports)))
  const areSettled = async () => (await Promise.all(fleets.map((fleet) => fleet.isSettled()))).every(Boolean)
  for (const fleet of fleets) await fleet.scale(2)
  await until('the links', areSettled)
  const crowds = fleets.map(({ running }) => new Visitors(running, run.random, VISITORS))
  for (const crowd of crowds) await crowd.populate(IDLE_SESSIONS)
  const visiting = crowds.map((crowd) => crowd.run(THINK_MS))
  const contenders = fleets.map(({ running }) => new Contenders(running, run.random, BURST_MS))
  const travellers = new Travellers(run, fleets)
  for (const shards of SHARDS) {
    for (const crowd of crowds) crowd.fault = `${shards} shards`
    for (const fleet of fleets) await fleet.restart({ ...fleet.options, shards })
    await until(`the split into ${shards} shards`, areSettled)
  }
  for (const crowd of crowds) crowd.stop()
  await Promise.all([...visiting, travellers.stop(), ...contenders.map((each) => each.stop())])
  // A write that takes longer misses a target in any case.
  await pause(MAX_PAUSE_MS)
  const undone: string[] = []
  const check = async ({ members: [member], options }: Fleet) => {
    for (const crowd of crowds) await crowd.settle(member)
    for (const id of travellers.loggedOut)
      if ((await member!.make('get', id)).value !== undefined) undone.push(`in ${options.region}`)
  }
  await Promise.all(fleets.map(check))
  await Promise.all(fleets.map((fleet) => fleet.stop()))
  await run.porcupine.judge(contenders.flatMap((each) => each.take()))
  const findings = crowds.map((crowd) => crowd.findings)
  const failed = findings.flatMap((each) => [...each.failed].flatMap(([text, count]) => Array(count).fill(text)))
  const { atMost: _, ...failures } = none('failed calls', failed)
  return [
    { name: 'calls', value: findings.reduce((sum, { calls }) => sum + calls, 0) },
    failures,
    none('lost writes and wrong answers', [...findings.flatMap(({ broken }) => broken), ...travellers.lost]),
    { name: 'logouts beside a write in another region', value: travellers.loggedOut.length },
    none('logouts undone', undone),
    { name: 'processes that crashed', value: fleets.reduce((sum, { crashes }) => sum + crashes, 0), atMost: 0 },
    { name: 'longest time to all regions', value: travellers.longestMs, unit: 'ms', atMost: MAX_PAUSE_MS },
  ]
}
