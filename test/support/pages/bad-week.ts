/**
 * The events of an operator's bad week, for the three regions of the guide under traffic. Each event checks that nothing
 * confirmed is lost, that an instance which says it is healthy can serve, and that a region with an intact instance serves.
 */
import { expect, onTestFinished } from 'vitest'
import type { SmallDisk } from '../stores/small-disk.js'
import { until } from '../until.js'
import { APPS, BACKUP_PAGE, Machine, type Network, ONE_MACHINE, SLOTS } from './regional-shop.js'
import type { Hang, ShopInstance, Shopper } from './shop-instance.js'
import { missingAt, Traffic, type Visit, type Write } from './shop-traffic.js'
import { commandOf } from './snippets.js'

/** The guide's liveness check restarts an instance after this silence. */
const LIVENESS_MS = 30_000
/** An event checks the writes since the previous one, and about this many earlier ones. The week's end checks all. */
const SAMPLE_SIZE = 20

const STATUS = commandOf(ONE_MACHINE, 'status')
const BACKUP = commandOf(BACKUP_PAGE, 'backup')

export const ROLES = ["the keeper's parent", 'the other instance'] as const
type Role = (typeof ROLES)[number]

interface Installation {
  /** Default: the guide's app for three regions. */
  readonly app?: string
  /** The node_modules with an earlier version of Sojourn. */
  readonly modules?: string
  /** The folder that stands for /var/lib/shop. */
  readonly disk?: string | undefined
}

const textOf = ({ item, visit, machine }: Write): string => `${item} of ${visit.user} in ${machine.region}`

const intactOf = (machine: Machine): ShopInstance[] =>
  machine.instances.filter(({ isRunning, isHarmed }) => isRunning && !isHarmed)

const logIn = async (instance: ShopInstance): Promise<Shopper> => {
  const { cookie } = await instance.send('/login', { user: 'ada', cookie: '' })
  return { user: 'ada', cookie }
}

export class BadWeek {
  readonly traffic = new Traffic()
  /** The machine that has each region's host name. */
  readonly #machines = new Map<string, Machine>()
  readonly #network: Network
  /** The number of confirmed writes that the checks have seen in the regions. */
  #checkedCount = 0
  /** The last writes of lost disks, which the guide does not promise to keep. */
  readonly #forfeited = new Set<Write>()
  /** The visits that were under way in a region when all of it failed. Their further requests may fail. */
  readonly #interrupted = new Set<Visit>()

  constructor(network: Network) {
    this.#network = network
  }

  get machines(): Machine[] {
    return [...this.#machines.values()]
  }

  /** Gives a region's host name to a new machine, and installs the app there. */
  async addMachine(region: string, { app = APPS.regional, modules, disk }: Installation = {}): Promise<Machine> {
    const machine = await Machine.create(region, this.#network, disk)
    await machine.install(app, modules)
    this.#giveNameTo(machine)
    return machine
  }

  /** Puts machines into the routing, after their link checks. */
  async route(machines: readonly Machine[]): Promise<void> {
    await Promise.all(machines.map((machine) => machine.checkLinks()))
    for (const machine of machines) this.traffic.routes.set(machine.region, machine)
  }

  startTraffic(): void {
    this.traffic.start()
    onTestFinished(() => this.traffic.stop())
  }

  /** Restarts the machines with a release, group by group. No request may fail. */
  async deploy(groups: readonly Machine[][], { app = APPS.regional, modules }: Installation = {}): Promise<void> {
    for (const group of groups) {
      await Promise.all(group.map((machine) => machine.install(app, modules)))
      await Promise.all(group.map((machine) => machine.restart()))
      await this.route(group)
      await this.check(`a deploy in ${group.map(({ region }) => region)}`)
    }
  }

  /** One instance of each region hangs. Without `waitsForLiveness`, it is restarted after the checks. */
  async hang(role: Role, how: Hang, { waitsForLiveness = false } = {}): Promise<void> {
    const hung = await this.#instancesIn(role)
    await Promise.all(hung.map((instance) => instance.hang(how)))
    // This also shows that the links work, because each region must get the others' new writes.
    await this.check(`${how} in ${role}`)
    await Promise.all(this.machines.map((machine) => this.#checkTools(machine)))
    if (waitsForLiveness) await until(() => hung.every(({ silentMs }) => silentMs > LIVENESS_MS), 'the liveness check')
    await Promise.all(hung.map((instance) => instance.kill()))
    await this.#restartMissing(`the restart of ${role} after ${how}`)
  }

  /** Kills one instance of each region. */
  async kill(role: Role, { withKeeper = false } = {}): Promise<void> {
    await Promise.all((await this.#instancesIn(role)).map((instance) => instance.kill({ withKeeper })))
    await this.check(`a kill of ${role}`)
    await this.#restartMissing(`the restart of ${role}`)
  }

  /** Stops or kills the keeper of each region. It is replaced, and no request may fail. */
  async signalKeepers(signal: 'SIGSTOP' | 'SIGKILL'): Promise<void> {
    const replace = async (machine: Machine) => {
      const { pid } = await machine.keeper()
      process.kill(pid, signal)
      await machine.keeper(pid)
    }
    await Promise.all(this.machines.map(replace))
    await this.check(`${signal} for the keepers`)
  }

  #instancesIn(role: Role): Promise<ShopInstance[]> {
    const find = async (machine: Machine) => {
      const { parent } = await machine.keeper()
      return role === "the keeper's parent" ? parent : machine.instances.find((instance) => instance !== parent)!
    }
    return Promise.all(this.machines.map(find))
  }

  /** Another program fills a machine's disk. First the keeper and its parent crash and restart, and then all do. */
  async restartOnFullDisk(machine: Machine, disk: SmallDisk): Promise<void> {
    const elsewhere = intactOf(this.machines.find((other) => other !== machine)!)[0]!
    const shoppers = await Promise.all([...SLOTS, ...SLOTS].map(() => logIn(elsewhere)))
    await this.check('the logins before a full disk')
    const parentSlot = machine.instances.indexOf((await machine.keeper()).parent)
    disk.fill(0)
    await machine.kill([parentSlot])
    this.#evacuate(machine)
    for (const slots of [[parentSlot], SLOTS]) {
      await machine.kill(slots)
      disk.fill(0)
      await machine.launchAll()
      // A full disk may refuse logins, but a healthy instance must still read sessions and end them.
      for (const instance of intactOf(machine)) await this.#checkHealthy(instance, shoppers.pop()!)
      await this.check(`a restart of instance ${slots} on a full disk`)
    }
    disk.free()
    await this.#restartMissing('a disk with space again')
  }

  /** Makes a backup under traffic, and restores it on a spare machine without peers, which must have the ledger's writes. */
  async backUp(machine: Machine): Promise<void> {
    const earlier = this.#promised(this.traffic.confirmed.slice(0, this.#checkedCount))
    await machine.shell(BACKUP)
    await this.check('a backup')
    const spare = await Machine.create(machine.region, this.#network)
    await spare.install(APPS.oneMachine)
    await spare.shell(`cp "$(ls ${machine.folder}/eu-*.backup | tail -1)" eu.backup`)
    await spare.shell(commandOf(BACKUP_PAGE, 'restore'))
    const restored = await spare.launch(0)
    await restored.healthy()
    expect((await missingAt(restored, earlier)).map(textOf), 'the writes that the backup lacks').toEqual([])
    await spare.kill()
  }

  /** The steps of "Replace a machine", while one user keeps logging in and out on the old one until it stops. */
  async replace(old: Machine): Promise<void> {
    const stopLateUser = this.traffic.addUser(() => old, [])
    this.traffic.routes.delete(old.region)
    await old.checkLinks()
    // The shard changes hands, which closes the old machine's links for a moment.
    const { parent } = await old.keeper()
    const first = old.instances.indexOf(parent)
    await old.stop([first])
    await this.traffic.flows([old])
    await stopLateUser()
    await old.stop(SLOTS.filter((slot) => slot !== first))
    await this.check('the stop of a machine')
    await this.addMachine(old.region)
    await this.#restartMissing('a planned replacement')
  }

  /** The steps of "When a region fails". */
  async lose(lost: Machine, { keepsDisk = false } = {}): Promise<void> {
    await lost.kill()
    this.#evacuate(lost)
    await this.traffic.flows()
    if (!keepsDisk) {
      for (const write of this.traffic.confirmed.slice(this.#checkedCount))
        if (write.machine === lost) this.#forfeited.add(write)
      await this.check('the loss of a machine')
      await this.addMachine(lost.region)
    }
    await this.#restartMissing(keepsDisk ? 'the return of a machine' : 'an unplanned replacement')
  }

  /** Stops the traffic, compares the regions, and looks for every write of the week in each. */
  async end(): Promise<void> {
    await this.traffic.stop()
    const locations = this.machines.map((machine) => machine.localize('--location /var/lib/shop/sessions'))
    await this.machines[0]!.shell(`./node_modules/.bin/sojourn verify --wait 1m ${locations.join(' ')}`)
    const writes = this.#promised(this.traffic.confirmed)
    const missing = await Promise.all(this.machines.map((machine) => missingAt(machine.balance()!, writes)))
    expect(missing.map((writes) => writes.map(textOf))).toEqual(this.machines.map(() => []))
    this.#checkFailures('the week')
  }

  /** The checks that follow each event, for the machines in the routing. */
  async check(event: string): Promise<void> {
    const machines = [...this.traffic.routes.values()]
    try {
      const instances = machines.flatMap(intactOf)
      await Promise.all(instances.map((instance) => instance.healthy()))
      await Promise.all([this.traffic.flows(), ...instances.map((instance) => this.#checkHealthy(instance))])
      await this.#checkLedger(machines)
    } catch (cause) {
      throw new Error(`after ${event}: ${(cause as Error).message}`, { cause })
    }
    this.#checkFailures(event)
  }

  /** If the instance says that it is healthy before and after a visit, the visit must succeed. */
  async #checkHealthy(instance: ShopInstance, loggedIn?: Shopper): Promise<void> {
    if ((await instance.health()) !== 200) return
    try {
      const shopper = loggedIn ?? (await logIn(instance))
      expect(await instance.send('/', shopper)).toMatchObject({ user: shopper.user })
      await instance.send('/logout', shopper)
      expect(await instance.send('/', shopper)).toMatchObject({ user: null })
    } catch (error) {
      if ((await instance.health()) === 200)
        throw new Error(`${instance.name} is healthy, but cannot serve: ${error}\n${instance.printed}`)
    }
  }

  /** Waits until each machine shows the confirmed writes. */
  async #checkLedger(machines: readonly Machine[]): Promise<void> {
    const { confirmed } = this.traffic
    const step = Math.ceil(this.#checkedCount / SAMPLE_SIZE)
    const writes = this.#promised(confirmed.filter((_, index) => index >= this.#checkedCount || index % step === 0))
    this.#checkedCount = confirmed.length
    const arriveAt = async (instance: ShopInstance) => {
      let missing = writes
      const haveArrived = async () => {
        missing = await missingAt(instance, missing)
        return missing.length === 0
      }
      await until(haveArrived, () => `${missing.length} writes at ${instance.name}: ${missing.slice(0, 5).map(textOf)}`)
    }
    await Promise.all(machines.map((machine) => arriveAt(intactOf(machine)[0]!)))
  }

  /** Only requests to a harmed instance, and those of interrupted visits, may have failed since the last check. */
  #checkFailures(event: string): void {
    const unexcused = this.traffic.failures
      .splice(0)
      .filter(({ instance, visit }) => !instance?.isHarmed && !this.#interrupted.has(visit))
    expect(
      unexcused.map(({ text }) => text),
      `the failed requests of ${event}`,
    ).toEqual([])
  }

  /** Checks an operator's tools: `sojourn status`, the metrics of the shard and its links, and a backup. */
  async #checkTools(machine: Machine): Promise<void> {
    const status = await machine.shell(STATUS)
    expect(status.match(/→ \w+ +live/g), status).toHaveLength(2)
    for (const instance of intactOf(machine)) expect(await instance.metrics()).toMatch(/^sojourn_/m)
    const { parent } = await machine.keeper()
    if (!parent.isHarmed) expect(await parent.metrics()).toMatch(/^sojourn_link_up.* 1$/m)
    await machine.shell(BACKUP)
  }

  #giveNameTo(machine: Machine): void {
    this.#network.point(machine.region, machine.address)
    this.#machines.set(machine.region, machine)
  }

  /** Starts every instance that does not run, and puts all machines into the routing. */
  async #restartMissing(event: string): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.start()))
    await this.route(this.machines.filter((machine) => this.traffic.routes.get(machine.region) !== machine))
    await this.check(event)
  }

  /** Takes a machine that has failed out of the routing. */
  #evacuate(failed: Machine): void {
    this.traffic.routes.delete(failed.region)
    for (const visit of this.traffic.visitsUnderWay)
      if (visit.writes.some(({ machine }) => machine === failed)) this.#interrupted.add(visit)
    for (const { visit, machine } of this.traffic.failures) if (machine === failed) this.#interrupted.add(visit)
  }

  #promised(writes: readonly Write[]): Write[] {
    return writes.filter((write) => !this.#forfeited.has(write))
  }
}
