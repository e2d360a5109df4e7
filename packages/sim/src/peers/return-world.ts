/**
 * A world (one simulated run) in which a region, eu, returns after an absence, while its users have logged in and out in
 * us. It is the other side of `world.ts`. From its first healthy moment, each process of eu knows those logins and
 * logouts [HEALTH-7]. It gets there in time, even if us is gone. And blocked event loops never make it unhealthy again
 * [HEALTH-8].
 */
import type { UnplannedRunResult } from '../logins/world.js'
import { Prng } from '../machine/prng.js'
import { FIXED_MEMORY } from '../machine/process.js'
import { linkOptions } from '../regions/region.js'
import type { Violation } from '../world/history.js'
import { Deployment, type Running, regionOf } from './deployment.js'

const USERS = 6
/** On the thin link, the catch-up takes twelve seconds, which is longer than the shortest wait for a peer. */
const TOKEN_BYTES = 8_000
const THIN_WIRE = { latencyMs: 30, jitterMs: 1, bytesPerMs: 4, loss: 0, duplication: 0 }
/** Longer than a link's timeout. With the next dial, it is still shorter than any absence. */
const GAP_MS = 7_000
const AWAY_MS = 25_000
const FROZEN_MS = 65_000
/** The time for processes to divide the shards, and for a region to count a peer as absent. */
const SETTLE_MS = 8_000
/** The most that a return takes besides its waits: for leases, the shards, and the shortest wait for a peer. */
const START_MS = 18_000

const settingOf = (random: Prng) => {
  const absence = random.pick(['stop', 'crash', 'outage', 'outage', 'suspension', 'freeze'] as const)
  return {
    absence,
    storage: absence === 'outage' ? 'db' : random.pick(['db', 'directory']),
    shards: random.pick([1, 2]),
    /** A second process of eu. */
    sibling: random.pick(['none', 'owner', 'caller'] as const),
    /** A third region, ap, is away together with eu. As a relay, it is eu's only way to us. */
    third: random.pick(['none', 'none', 'peer', 'relay'] as const),
    /** The state of us at the return. */
    peer: random.pick(['well', 'thin', 'late', 'interrupted', 'gone', 'gone before'] as const),
    /** The longest turn of eu's event loops afterwards. */
    turnMs: random.pick([0, 0, 2_000, 20_000]),
    /** True if a freeze finds the event loops idle. A short one is then an absence, too. */
    isIdle: random.pick([true, false]),
  }
}
export type ReturnSetting = ReturnType<typeof settingOf>

/** Runs the world of a seed. @param fixed replaces parts of the seed's setting */
export const runReturns = async (seed: number, fixed?: Partial<ReturnSetting>): Promise<UnplannedRunResult> => {
  const setting = { ...settingOf(new Prng(`returns ${seed}`)), ...fixed }
  const world = new ReturnWorld(seed, setting)
  await world.play()
  return { seed, violations: world.violations, transcript: [JSON.stringify(setting), ...world.lines] }
}

class ReturnWorld {
  readonly violations: Violation[] = []
  readonly lines: string[] = []
  readonly #setting: ReturnSetting
  readonly #world: Deployment
  /** The processes that go away. */
  readonly #names: readonly string[]
  /** By the id of each session: true if it must be live. */
  readonly #expected = new Map<string, boolean>()

  constructor(seed: number, setting: ReturnSetting) {
    this.#setting = setting
    this.#world = new Deployment(`returns ${seed}`)
    this.#world.distanceMs = THIN_WIRE.latencyMs
    this.#names = [
      'eu-1',
      ...(setting.sibling === 'none' ? [] : ['eu-2']),
      ...(setting.third === 'none' ? [] : ['ap-1']),
    ]
  }

  async play(): Promise<void> {
    const world = this.#world
    const { absence, peer, isIdle } = this.#setting
    try {
      const [us, ...leaving] = await Promise.all(['us-1', ...this.#names].map((name) => this.#open(name)))
      await this.#replaceUsers(us!)
      await world.after(SETTLE_MS)
      if (peer === 'gone before') await world.stop(us!).then(() => world.after(SETTLE_MS))
      const returns = await Promise.all(leaving.map((running) => this.#leave(running)))
      world.stepMs = 1_000
      const awayMs = absence === 'freeze' && !isIdle ? FROZEN_MS : AWAY_MS
      await world.after(awayMs)
      if (peer === 'gone') await world.stop(us!)
      else if (peer !== 'gone before') await this.#replaceUsers(us!)
      void this.#spoilLinks()
      // After a crash, the absence counts from the last write.
      const waitMs =
        peer === 'gone' ? Math.min(60_000, world.time.now) : peer === 'gone before' || peer === 'well' ? 0 : 40_000
      const deadline = world.time.now + START_MS + waitMs
      this.#report('the absence ends')
      const returned = await Promise.all(returns.map(async (comeBack) => this.#judgeReturn(await comeBack(), deadline)))
      await this.#overload(returned.filter(({ name }) => regionOf(name) === 'eu'))
    } catch (error) {
      this.violations.push({ rule: 'HEALTH-7', what: String(error) })
    } finally {
      await world.close()
    }
  }

  #report(text: string): void {
    this.lines.push(`${(this.#world.time.now / 1_000).toFixed(2)} s: ${text}`)
  }

  #open(name: string): Promise<Running> {
    const { storage, shards, sibling, third } = this.#setting
    const region = regionOf(name)
    const links = linkOptions(region, third === 'none' ? ['eu', 'us'] : ['eu', 'us', 'ap'])
    const relayed = third === 'relay' && region !== 'ap' && { [region === 'eu' ? 'us' : 'eu']: null }
    const role =
      name === 'eu-2' && sibling === 'caller'
        ? { secret: links.secret, processes: { runsShards: false } }
        : { ...links, peers: { ...links.peers, ...relayed } }
    const location = `${region === 'us' ? 'directory' : storage}-${region}`
    return this.#world.open(name, { ...role, location, shards, memory: FIXED_MEMORY })
  }

  /** Logs all users out, and others in. */
  async #replaceUsers({ region }: Running): Promise<void> {
    for (const id of this.#expected.keys()) await region.end(id).then(() => this.#expected.set(id, false))
    for (let user = 0; user < USERS; user++) {
      const token = this.#world.random.bytes(TOKEN_BYTES / 2).toHex()
      this.#expected.set((await region.create({ token })).id, true)
    }
  }

  /** Begins the absence of a process, and returns the function that ends it. */
  async #leave(running: Running): Promise<() => Running | Promise<Running>> {
    const world = this.#world
    const { name, host, machineClock } = running
    const { absence, isIdle } = this.#setting
    if (absence === 'stop' || absence === 'crash') {
      await (absence === 'stop' ? world.stop(running) : world.kill(host))
      return () => this.#open(name)
    }
    const database = `db-${regionOf(name)}`
    if (absence === 'outage') world.network.block(name, database)
    else host.pause()
    if (absence === 'suspension') machineClock.setRate(0)
    return () => {
      if (absence === 'freeze' && isIdle) host.idleMs += AWAY_MS
      machineClock.setRate(1)
      machineClock.step(-machineClock.errorMs)
      if (absence === 'outage') world.network.unblock(name, database)
      else host.resume()
      return running
    }
  }

  async #spoilLinks(): Promise<void> {
    const { network, time } = this.#world
    const { peer } = this.#setting
    if (peer === 'thin' || peer === 'interrupted')
      for (const name of this.#names) network.setWire('us-1', name, THIN_WIRE)
    if (peer === 'interrupted') await time.sleep(GAP_MS)
    else if (peer !== 'late') return
    network.cut(
      this.#names.flatMap((name) => [`us-1>${name}`, `${name}>us-1`]),
      true,
    )
    await time.sleep(GAP_MS)
    network.unblockAll()
  }

  /** Reads all sessions at the first healthy moment of a process. */
  async #judgeReturn(running: Running, deadline: number): Promise<Running> {
    const { time } = this.#world
    const { name, region } = running
    await time.until(() => region.health().isHealthy, deadline - time.now)
    const health = region.health()
    if (!health.isHealthy) throw new Error(`${name} is still unhealthy: ${health.reason}`)
    this.#report(`${name} is healthy`)
    const check = async ([id, isLive]: [string, boolean]) => {
      if (((await region.get(id)) !== undefined) !== isLive)
        throw new Error(`${name} is healthy, and lacks a ${isLive ? 'login' : 'logout'}`)
    }
    await Promise.all([...this.#expected].map(check))
    return running
  }

  /** Blocks the event loops of all these processes for several turns, and asks for their health after each. */
  async #overload(processes: readonly Running[]): Promise<void> {
    const { time, random } = this.#world
    const { turnMs } = this.#setting
    if (turnMs === 0) return
    await time.sleep(SETTLE_MS)
    const block = async ({ name, host, region }: Running) => {
      for (const end = time.now + 40_000; time.now < end; await time.sleep(random.pick([0.1, 1, 20]))) {
        host.pause()
        await time.sleep(Math.min(end - time.now, turnMs * random.pick([0.2, 0.5, 1])))
        host.resume()
        const health = region.health()
        if (!health.isHealthy)
          this.violations.push({ rule: 'HEALTH-8', what: `${name} is busy, and says: ${health.reason}` })
      }
    }
    await Promise.all(processes.map(block))
  }
}
