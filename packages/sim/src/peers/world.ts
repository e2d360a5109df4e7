/**
 * A world (one simulated run) in which a filled region, eu, replaces its processes while a peer is sick. Each seed runs
 * twice, the second time with that peer switched off. The rule: eu is as healthy, and serves its own users as quickly,
 * in the first run as in the second [HEALTH-2]. In neither does a handover wait for a peer that is known to be absent
 * [CATCH-13].
 */
import type { Connection, Transport } from '@sojourn/core/internal'
import type { RegionOptions } from '@sojourn/region'
import type { UnplannedRunResult } from '../logins/world.js'
import { Prng } from '../machine/prng.js'
import { FIXED_MEMORY } from '../machine/process.js'
import { linkOptions } from '../regions/region.js'
import type { Violation } from '../world/history.js'
import { AILMENTS, type Ailment } from './ailments.js'
import { Deployment, type Running, regionOf } from './deployment.js'

const DISTANCE_MS = 30
const MAX_SKEW_MS = 5_000
/** The time after which eu knows of the ailment: a link times out, and the catch-up of the next one stalls. */
const NOTICE_MS = 14_000
const REQUEST_INTERVAL_MS = 100
/** A deploy gives up on a process that is not healthy after this time. */
const TIMEOUT_MS = 20_000
/** The two runs differ by chance: in the rounds of their leases, and by the handshakes of a peer that does link. */
const CHANCE_MS = 700
/** The longest call, and the longest start, in a rolling deploy. The wait for a first link alone takes two seconds. */
const HANDOVER_MS = 1_500

const settingOf = (random: Prng) => {
  const [ailmentName, ailment] = random.pick(Object.entries(random.pick(AILMENTS)))
  const peers = random.pick([['us'], ['us'], ['us', 'ap']])
  return {
    ailmentName,
    ailment,
    peers,
    sick: ailment.isEvidence || random.chance(0.5) ? ['us'] : peers,
    storage: random.pick(['db', 'directory']),
    shards: random.pick([1, 2, 4]),
    /** With one, most shards are empty. */
    sessions: random.pick([1, 12]),
    deploy: random.pick(['rolling', 'rolling', 'crash', 'restart'] as const),
  }
}
type PeerSetting = ReturnType<typeof settingOf>

/** Runs the two worlds of a seed, and returns their violations and transcript. */
export const runPeers = async (seed: number): Promise<UnplannedRunResult> => {
  const setting = settingOf(new Prng(`peers ${seed}`))
  const sick = await new PeerWorld(seed, setting).play(setting.ailment)
  const off = await new PeerWorld(seed, setting).play(undefined)
  const violations: Violation[] = [...sick.problems, ...off.problems].map((what) => ({ rule: 'HEALTH-2', what }))
  // After a crash, the lease ends at any moment between two rounds of the successor.
  const chanceMs = setting.deploy === 'rolling' ? CHANCE_MS : 2 * CHANCE_MS
  for (const name of ['slowestCallMs', 'slowestStartMs'] as const) {
    const what = `${name} is ${Math.round(sick[name])}, and ${Math.round(off[name])} without the peer`
    if (sick[name] > off[name] + chanceMs) violations.push({ rule: 'HEALTH-2', what })
    if (setting.deploy === 'rolling' && off[name] > HANDOVER_MS) violations.push({ rule: 'CATCH-13', what })
  }
  return {
    seed,
    violations,
    transcript: [JSON.stringify(setting), ...sick.lines, '=== without the peer', ...off.lines],
  }
}

class PeerWorld {
  readonly #setting: PeerSetting
  readonly #world: Deployment
  /** The processes of eu that get users. */
  readonly #balanced = new Set<Running>()
  readonly #outcome = { slowestCallMs: 0, slowestStartMs: 0, problems: new Set<string>(), lines: [] as string[] }
  #sender: Ailment['sender']
  #processCount = 0

  constructor(seed: number, setting: PeerSetting) {
    this.#setting = setting
    this.#world = new Deployment(`peers ${seed}`)
    this.#world.distanceMs = DISTANCE_MS
    this.#world.aroundLinks = (transport, name) =>
      setting.sick.includes(regionOf(name)) ? this.#withAilment(transport) : transport
  }

  /** @param ailment undefined to switch the peers off */
  async play(ailment: Ailment | undefined) {
    const world = this.#world
    const { peers, sick, sessions } = this.#setting
    try {
      const [first] = await Promise.all([this.#addProcess(), ...[...peers, ...peers].map((peer) => this.#open(peer))])
      await this.#addProcess()
      const created = await Promise.all(Array.from({ length: sessions }, () => first.region.create({ n: 0 })))
      await world.after(4_000)
      await Promise.all(sick.map((peer) => this.#afflict(peer, ailment)))
      await world.after(NOTICE_MS)
      this.#outcome.slowestStartMs = 0
      await this.#browseDuring(this.#deploy(), created)
    } catch (error) {
      this.#outcome.problems.add(String(error))
    } finally {
      await world.close()
    }
    return this.#outcome
  }

  #report(text: string): void {
    this.#outcome.lines.push(`${(this.#world.time.now / 1_000).toFixed(2)} s: ${text}`)
  }

  #processesOf(region: string): Running[] {
    return [...this.#world.running].filter(({ name }) => regionOf(name) === region)
  }

  #open(region: string, { options, clockErrorMs }: Ailment['restart'] = {}): Promise<Running> {
    const { peers, storage, shards } = this.#setting
    const common: Partial<RegionOptions> = {
      ...linkOptions(region, ['eu', ...peers]),
      location: `${storage}-${region}`,
      shards,
      memory: FIXED_MEMORY,
      maxClockSkew: MAX_SKEW_MS,
    }
    return this.#world.open(`${region}-${++this.#processCount}`, { ...common, ...options }, false, clockErrorMs)
  }

  /** Starts a process of eu, and gives it users once it is healthy. */
  async #addProcess(): Promise<Running> {
    const { time } = this.#world
    const running = await this.#open('eu')
    const openedAt = time.now
    await time.until(() => running.region.health().isHealthy, TIMEOUT_MS)
    this.#outcome.slowestStartMs = Math.max(this.#outcome.slowestStartMs, time.now - openedAt)
    this.#report(`${running.name} gets users after ${Math.round(time.now - openedAt)} ms`)
    this.#balanced.add(running)
    return running
  }

  #withAilment(transport: Transport): Transport {
    const afflicted = (connection: Connection): Connection => {
      const send = this.#sender?.(connection)
      return send ? Object.create(connection, { send: { value: send } }) : connection
    }
    return {
      dial: (...args) => afflicted(transport.dial(...args)),
      listen: (address, accept, options) => transport.listen(address, (each) => accept(afflicted(each)), options),
    }
  }

  async #afflict(peer: string, ailment: Ailment | undefined): Promise<void> {
    const world = this.#world
    const processes = this.#processesOf(peer)
    this.#sender = ailment?.sender
    if (ailment === undefined || ailment.restart || ailment.sender)
      await Promise.all(processes.map((each) => world.stop(each)))
    if (ailment === undefined) return
    const { restart, sender, jumpMs = 0, driftMs = 0 } = ailment
    if (restart || sender) await Promise.all(processes.map(() => this.#open(peer, restart)))
    // Its users log in, so that it has commits for every shard of eu.
    const { region } = this.#processesOf(peer)[0]!
    const token = () => world.random.bytes(2_000).toHex()
    await Promise.all(Array.from({ length: 6 * this.#setting.shards }, () => region.create({ token: token() })))
    for (const { machineClock } of processes) machineClock.step(jumpMs)
    for (let driftedMs = 0; driftedMs < Math.abs(driftMs); driftedMs += 1_000) {
      for (const { machineClock } of processes) machineClock.step(Math.sign(driftMs) * 1_000)
      await world.after(1_000)
    }
  }

  /** Replaces all processes of eu. */
  async #deploy(): Promise<void> {
    const world = this.#world
    const { deploy } = this.#setting
    const previous = [...this.#balanced]
    for (const running of previous) {
      if (deploy !== 'restart') await this.#addProcess()
      this.#balanced.delete(running)
      this.#report(`${running.name} ${deploy === 'crash' ? 'is killed' : 'drains'}`)
      if (deploy === 'crash') world.kill(running.host)
      else running.region.drain()
      await world.after(deploy === 'crash' ? 8_000 : 2_000)
      if (deploy !== 'crash') await world.stop(running)
    }
    if (deploy === 'restart') await Promise.all(previous.map(() => this.#addProcess()))
    await world.after(6_000)
  }

  /** Lets the users of eu read and write until the deploy is over, and watches the health of their processes. */
  async #browseDuring(deploying: Promise<void>, sessions: readonly { readonly id: string }[]): Promise<void> {
    const { random, time } = this.#world
    const isOver = deploying.then(() => true)
    while (!(await Promise.race([isOver, time.sleep(REQUEST_INTERVAL_MS)]))) {
      if (this.#balanced.size === 0) continue
      const running = random.pick([...this.#balanced])
      const health = running.region.health()
      if (!health.isHealthy) this.#outcome.problems.add(`${running.name} is unhealthy: ${health.reason}`)
      void this.#request(running, random.pick(sessions).id)
    }
  }

  async #request({ name, region, host }: Running, id: string): Promise<void> {
    const { random, time } = this.#world
    const { problems } = this.#outcome
    const startedAt = time.now
    const call = random.chance(0.2) ? region.update(id, { n: startedAt }) : region.get(id)
    const session = await call.catch((error: unknown) => host.isAlive() && problems.add(`${name}: ${error}`))
    const ms = time.now - startedAt
    if (session === undefined) problems.add(`${name} has lost a session`)
    if (Math.abs(region.now() - time.wall) > MAX_SKEW_MS) problems.add(`${name} follows the peer's wrong clock`)
    if (ms <= this.#outcome.slowestCallMs) return
    this.#outcome.slowestCallMs = ms
    this.#report(`a call at ${name} took ${Math.round(ms)} ms`)
  }
}
