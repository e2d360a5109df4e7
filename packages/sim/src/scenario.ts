/**
 * Runs scenarios: handwritten text files, such as those in packages/sim/test/scenarios, that script one situation on simulated
 * regions. A file holds both the commands and their expected output, so a test plays it and compares the text.
 */
import { type Duration, isSojournError, parseDuration, type Session } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { waysBetween } from './machine/network.js'
import type { SimulatedRegion } from './regions/region.js'
import { RegionWorld } from './regions/world.js'
import type { FaultKind, Plan, PlannedOptions } from './world/plan.js'

type Data = { [name: string]: unknown }

/** An invalid line of a scenario. */
export class ScenarioError extends Error {}

/**
 * Plays a scenario, and returns its text with the actual output of each command. A line that starts with `> ` is a
 * command, and one that starts with `#` is a comment. Any other line is output, and is regenerated. In the commands,
 * `s` names a session, and `@majority` may follow a call:
 *
 *     regions eu us ap [idle=30s] [life=10m] [grace=5s]     must be the first command
 *     eu: create s {"user":"ada"} | get s | set s /cart/x 1 | remove s /cart/x | increment s /views 2
 *     eu: touch s | end s | rotate s t                      t names the new id
 *     eu: read s | save s /cart/x 1                         a slow request: reads, and later saves a changed copy
 *     cut us | cut us eu | one-way us eu | heal             one region from all others; a pair; one direction
 *     kill us | power us | start us | pause us | resume us
 *     wipe us | copy us | restore us | disk us full | disk us free | clock us +2s
 *     wait 10s | settle                                     settle: until all regions agree
 *     show s                                                reads the session in every region
 */
export const runScenario = async (text: string): Promise<string> => {
  let scenario: Scenario | undefined
  const outputLines: string[] = []
  let followsCommand = false
  for (const [index, line] of text.split('\n').entries()) {
    if (line.startsWith('> ')) {
      const command = line.slice(2).trim()
      outputLines.push(line)
      try {
        if (command.startsWith('regions ')) scenario = await Scenario.open(command.split(/\s+/).slice(1))
        else if (scenario === undefined) throw new ScenarioError('the first command says which regions there are')
        else outputLines.push(...(await scenario.run(command)))
      } catch (error) {
        if (error instanceof ScenarioError) throw new ScenarioError(`line ${index + 1}: ${error.message}: ${line}`)
        throw error
      }
      followsCommand = true
    } else if (line === '' || line.startsWith('#')) {
      outputLines.push(line)
      followsCommand = false
    } else if (!followsCommand)
      throw new ScenarioError(`line ${index + 1}: neither a command, a comment nor output: ${line}`)
  }
  return outputLines.join('\n')
}

const RELIABLE_WIRE = { latencyMs: 40, jitterMs: 0, bytesPerMs: 10_000, loss: 0, duplication: 0 }

class Scenario {
  readonly #world: RegionWorld
  readonly #regionNames: readonly string[]
  /** The current id by session name. */
  readonly #ids = new Map<string, string>()
  /** The data that each `read` command returned, for a later `save`. Keyed by `region session`. */
  readonly #readData = new Map<string, Data>()

  private constructor(world: RegionWorld, names: readonly string[]) {
    this.#world = world
    this.#regionNames = names
  }

  static async open(words: readonly string[]): Promise<Scenario> {
    const names = words.filter((word) => !word.includes('='))
    const settings = Object.fromEntries(words.filter((word) => word.includes('=')).map((word) => word.split('=')))
    const options: PlannedOptions = {
      purgeGrace: settings.grace ?? '1m',
      session: { idleTimeout: settings.idle ?? '30m', maxLifetime: settings.life ?? '12h' },
      consistency: { timeout: '1s' },
      fsync: settings.fsync ?? 'everysec',
    }
    const perRegion = <T>(value: T) => Object.fromEntries(names.map((name) => [name, value]))
    const ways = names.flatMap((from) => names.filter((to) => to !== from).map((to) => `${from}>${to}`))
    const plan: Plan = {
      seed: 0,
      regions: names,
      options: perRegion(options),
      wires: Object.fromEntries(ways.map((way) => [way, RELIABLE_WIRE])),
      disks: perRegion({ writeMs: 0, syncMs: 0, appendMs: 0 }),
      clocks: perRegion(0),
      wildClocks: true,
      faults: [],
      steps: [],
      endsAt: 0,
    }
    const world = new RegionWorld(plan)
    for (const region of world.regions.values()) region.start()
    const scenario = new Scenario(world, names)
    await scenario.#settle()
    return scenario
  }

  /** Returns the output of the command. */
  async run(command: string): Promise<string[]> {
    // A call has the form `region: verb session operands`.
    const callMatch = /^(\w+): (\w+) (\w+)\s*(.*)$/.exec(command)
    if (callMatch)
      return [await this.#call(this.#regionNamed(callMatch[1]!), callMatch[2]!, callMatch[3]!, callMatch[4]!.trim())]
    const [verb, ...words] = command.split(/\s+/)
    const { time, faults } = this.#world
    switch (verb) {
      case 'wait':
        await time.advance(parseDuration(words[0] as Duration, 'wait'))
        return []
      case 'settle':
        return [await this.#settle()]
      case 'show':
        return Promise.all(this.#regionNames.map((name) => this.#showSession(name, words[0]!)))
      case 'heal':
        this.#world.network.unblockAll()
        return []
      case 'cut':
        this.#world.network.cut(waysBetween([words[0]!], words[1] ? [words[1]] : this.#regionNames), true)
        await time.advance(100)
        return []
      case 'one-way':
        this.#world.network.block(words[0]!, words[1]!)
        return []
      case 'start':
        this.#regionNamed(words[0]!).start()
        await time.advance(100)
        return []
      case 'resume':
        this.#regionNamed(words[0]!).resume()
        await time.advance(100)
        return []
      case 'copy':
        this.#regionNamed(words[0]!).machine.disk.takeBackup()
        return []
      case 'restore':
        this.#regionNamed(words[0]!).machine.disk.restore()
        return []
      case 'disk':
        for (const part of ['journal', 'rows'] as const)
          this.#regionNamed(words[0]!).machine.disk.fullParts[words[1] === 'full' ? 'add' : 'delete'](part)
        return []
      case 'clock': {
        const ms = parseDuration(words[1]!.slice(1) as Duration, 'clock')
        this.#regionNamed(words[0]!).machine.clock.step(words[1]!.startsWith('-') ? -ms : ms)
        return []
      }
      case 'kill':
      case 'power':
      case 'pause':
      case 'wipe':
        this.#regionNamed(words[0]!)
        // The duration is endless in effect, so that the region stays down or paused until a later command.
        faults.inject({ do: 'fault', at: 0, fault: verb satisfies FaultKind, region: words[0]!, ms: 1e12 })
        await time.advance(100)
        return []
      default:
        throw new ScenarioError(`no command is called ${verb}`)
    }
  }

  #regionNamed(name: string): SimulatedRegion {
    const region = this.#world.regions.get(name)
    if (!region) throw new ScenarioError(`no region is called ${name}; there are ${this.#regionNames.join(', ')}`)
    return region
  }

  async #settle(): Promise<string> {
    const rounds = await this.#world.waitForAgreement(120)
    return rounds === undefined ? `no agreement: ${this.#world.describeDisagreement()}` : 'all regions agree'
  }

  async #showSession(name: string, session: string): Promise<string> {
    const { replica } = this.#regionNamed(name)
    if (!replica) return `${name}: down`
    return `${name}: ${await this.#describeOutcome(replica.get<Data>(this.#idOf(session)))}`
  }

  #idOf(session: string): string {
    const id = this.#ids.get(session)
    if (id === undefined) throw new ScenarioError(`no session is called ${session} yet`)
    return id
  }

  async #call({ name, replica }: SimulatedRegion, verb: string, session: string, text: string): Promise<string> {
    if (!replica) return 'nobody answers: the region is down'
    const levelMatch = /\s*@(\w+)$/.exec(text)
    const operands = levelMatch ? text.slice(0, levelMatch.index).trim() : text
    const consistency = (levelMatch?.[1] ?? 'local') as 'local'
    const pendingCall = this.#startCall(replica, name, verb, session, operands, consistency)
    return this.#describeOutcome(pendingCall)
  }

  async #startCall(
    replica: Replica,
    region: string,
    verb: string,
    session: string,
    operands: string,
    level: 'local',
  ): Promise<unknown> {
    const [pointer = '', ...words] = operands.split(/\s+/)
    const value = words.join(' ')
    const options = { write: level }
    switch (verb) {
      case 'create': {
        const created = await replica.create<Data>(JSON.parse(operands || '{}'), options)
        this.#ids.set(session, created.id)
        return created
      }
      case 'get':
        return replica.get(this.#idOf(session), { read: level })
      case 'read': {
        const readSession = await replica.get<Data>(this.#idOf(session))
        if (readSession) this.#readData.set(`${region} ${session}`, readSession.data)
        return readSession
      }
      case 'save': {
        const base = this.#readData.get(`${region} ${session}`)
        if (!base) throw new ScenarioError(`${region} has not read ${session}`)
        return replica.replace(this.#idOf(session), withValue(base, pointer, JSON.parse(value)), { ...options, base })
      }
      case 'set':
        return replica.update<Data>(
          this.#idOf(session),
          (draft) => withValue(draft, pointer, JSON.parse(value)),
          options,
        )
      case 'remove':
        return replica.update<Data>(this.#idOf(session), (draft) => withValue(draft, pointer, undefined), options)
      case 'increment':
        return replica.increment(this.#idOf(session), pointer, Number(value || 1), options)
      case 'touch':
        return replica.touch(this.#idOf(session), options)
      case 'end':
        return replica.end(this.#idOf(session), options)
      case 'rotate': {
        const created = await replica.rotate(this.#idOf(session), options)
        this.#ids.set(pointer, created.id)
        return created
      }
      default:
        throw new ScenarioError(`no call is named ${verb}`)
    }
  }

  /** Runs the world until a call has ended, and returns its line of output. */
  async #describeOutcome(pendingCall: Promise<unknown>): Promise<string> {
    try {
      const value = await this.#world.runUntilDone(pendingCall)
      if (value === undefined) return 'absent'
      if (value === true) return 'ended; it was alive here'
      if (value === false) return 'it was not alive here'
      return `ok ${JSON.stringify((value as Session).data)}`
    } catch (error) {
      if (!isSojournError(error)) throw error
      if (error.code !== 'QUORUM_UNMET') return error.code
      const appliedHint = error.mayHaveApplied ? '; the write is kept here, and will spread' : ''
      return `QUORUM_UNMET: ${error.got} of ${error.need} regions (${error.regions?.join(', ')})${appliedHint}`
    }
  }
}

/** Returns the data with one value changed, or removed if it is undefined. */
const withValue = (data: Data, pointer: string, value: unknown): Data => {
  const copy = structuredClone(data)
  const path = pointer.split('/').slice(1)
  const fieldName = path.pop()
  if (fieldName === undefined) throw new ScenarioError(`${pointer} is no pointer such as /cart/x`)
  let parent: Data = copy
  for (const name of path) {
    parent[name] ??= {}
    parent = parent[name] as Data
  }
  if (value === undefined) delete parent[fieldName]
  else parent[fieldName] = value
  return copy
}
