/**
 * The operator of a simulated run of logouts, who rotates the secret, adds a region and restores backups by the manual.
 * Sometimes the operator forgets `subjectKey`, and sets it only once the product has refused to work without it.
 */
import type { Prng } from '../machine/prng.js'
import type { SimulatedRegion } from '../regions/region.js'
import type { RegionWorld } from '../regions/world.js'

type Secrets = SimulatedRegion['secrets']

const OLD = 'the first secret of this world'
const NEW = 'the second secret of this world'
/** The secrets before a rotation, and after each of its steps. */
const ROTATION: readonly Secrets[] = [
  { secret: OLD },
  { secret: OLD, acceptedSecret: NEW, subjectKey: OLD },
  { secret: NEW, acceptedSecret: OLD, subjectKey: OLD },
  { secret: NEW, subjectKey: OLD },
]
/** How long the operator waits for regions to agree. */
const AGREEMENT_TIMEOUT_SECONDS = 12

export class KeyOperator {
  readonly #world: RegionWorld
  readonly #random: Prng
  readonly #log: (message: string) => void
  #rotationStep = 0
  /** The region of which there is a backup. */
  #backedUp: SimulatedRegion | undefined

  constructor(world: RegionWorld, random: Prng, log: (message: string) => void) {
    this.#world = world
    this.#random = random
    this.#log = log
  }

  get #members(): SimulatedRegion[] {
    return this.#world.programs.filter(({ name }) => this.#world.members.has(name))
  }

  async start(): Promise<void> {
    for (const region of this.#members) await this.#restart(region, ROTATION[0]!)
  }

  /** Heals the network. Returns false if the regions still do not agree. */
  async settle(): Promise<boolean> {
    this.#world.network.unblockAll()
    return (await this.#world.waitForAgreement(AGREEMENT_TIMEOUT_SECONDS, 2)) !== undefined
  }

  /** Takes the next step of the rotation, one region at a time. */
  async rotate(): Promise<void> {
    if (this.#rotationStep === ROTATION.length - 1) return
    this.#log(`step ${++this.#rotationStep} of the rotation`)
    await this.setSubjectKey()
  }

  /** Restarts all regions with the right secrets. */
  async setSubjectKey(): Promise<void> {
    for (const region of this.#members) await this.#restart(region, ROTATION[this.#rotationStep]!)
  }

  async addRegion(): Promise<void> {
    const region = this.#world.programs.find(({ name }) => !this.#world.members.has(name))
    if (region === undefined) return
    this.#log(`${region.name} is added`)
    this.#world.members.add(region.name)
    for (const other of this.#members) other.syncMembers()
    await this.#bringUp(region, true)
  }

  backUp(): void {
    this.#backedUp = this.#random.pick(this.#members)
    this.#backedUp.machine.disk.takeBackup()
  }

  /** @param mayForgetKey true if a region without peers may start with the secret alone */
  async restore(mayForgetKey: boolean): Promise<void> {
    const isAlone = this.#members.length === 1
    // Without peers, the logouts since a backup are lost, so it is taken just before.
    if (isAlone) this.backUp()
    const region = this.#backedUp
    // A write that only the restored region has would be lost.
    if (region === undefined || !(await this.settle())) return
    this.#backedUp = undefined
    this.#log(`${region.name} is restored`)
    region.kill()
    region.machine.disk.restore()
    await this.#bringUp(region, mayForgetKey || !isAlone)
  }

  /** Starts a region, which gets users only once it has caught up. */
  async #bringUp(region: SimulatedRegion, mayForgetKey: boolean): Promise<void> {
    const secrets = ROTATION[this.#rotationStep]!
    const isForgotten = mayForgetKey && this.#random.chance(0.6)
    if (isForgotten) this.#log(`${region.name} starts without subjectKey`)
    await this.#restart(region, isForgotten ? { ...secrets, subjectKey: undefined } : secrets)
    await this.settle()
    if (Object.values(region.replica!.status().links).every(({ state }) => state === 'live')) return
    this.#log(`${region.name} has no link, so all regions get the subjectKey`)
    await this.setSubjectKey()
    await this.settle()
  }

  async #restart(region: SimulatedRegion, secrets: Secrets): Promise<void> {
    region.kill()
    region.secrets = secrets
    region.start()
    await this.#world.time.advance(2_000)
  }
}
