/** The processes of one region in virtual time, which share a directory. They can be paused, killed and cut off. */
import { type Member, type SharedEngine, SojournError } from '@sojourn/core/internal'
import { openRegion, type ProcessSockets, type Region, type RegionOptions } from '@sojourn/region'
import { simulatedSockets } from '../../../packages/sim/src/clients/sockets.js'
import { Disk } from '../../../packages/sim/src/machine/disk.js'
import { Network } from '../../../packages/sim/src/machine/network.js'
import { Prng } from '../../../packages/sim/src/machine/prng.js'
import { ReplicaProcess } from '../../../packages/sim/src/machine/process.js'
import { MachineClock, WorldTime } from '../../../packages/sim/src/machine/time.js'

const WIRE = { latencyMs: 0.1, jitterMs: 0.2, bytesPerMs: 100_000, loss: 0, duplication: 0 }
const PORT = 7_300

const refuse = () => Promise.reject(new SojournError('STORE_FAILED', 'too many connections'))

export interface VirtualProcess {
  readonly name: string
  readonly region: Region
  readonly process: ReplicaProcess
}

export class VirtualProcesses {
  readonly time = new WorldTime()
  readonly #random: Prng
  readonly #network: Network
  /** One for each shard. */
  readonly disks: readonly Disk[]
  readonly #members = new Map<string, { readonly member: Member; readonly process: ReplicaProcess }>()
  /** The member that has opened each shard. */
  readonly #owners: (string | undefined)[]
  readonly #options: Partial<RegionOptions>
  /** Processes that fail to open shards. */
  readonly failing = new Set<string>()
  readonly #names: string[] = []
  #isOver = false
  readonly #passing: Promise<void>

  constructor(seed: string, options: Partial<RegionOptions> = {}) {
    this.#options = options
    this.#owners = Array.from({ length: options.shards ?? 1 }, () => undefined)
    this.#random = new Prng(seed)
    this.#network = new Network(this.time, this.#random.fork('network'), () => {}, true)
    const speed = { writeMs: 0, syncMs: 0, appendMs: 0 }
    this.disks = this.#owners.map((_, shard) => new Disk(this.time, this.#random.fork(`disk ${shard}`), speed))
    this.#passing = this.#pass()
  }

  async #pass(): Promise<void> {
    while (!this.#isOver) await this.time.advance(1)
  }

  /** Waits in virtual time. */
  after(ms: number): Promise<void> {
    return new Promise((resolve) => void this.time.schedule(ms, resolve))
  }

  /** The process that runs the first shard. */
  get owner(): string | undefined {
    return this.#members.get(this.#owners[0] ?? '')?.process.machine
  }

  async open(name: string): Promise<VirtualProcess> {
    for (const other of this.#names) {
      this.#network.setWire(name, other, WIRE)
      this.#network.setWire(other, name, WIRE)
    }
    this.#names.push(name)
    const { time } = this
    const clock = new MachineClock(time, 0)
    const random = this.#random.fork(name)
    const process = new ReplicaProcess({ name, time, clock, network: this.#network, disk: this.disks[0]! }, random)
    const { transport } = process.ports
    const sockets: ProcessSockets = {
      listen: simulatedSockets(process, { onSend() {} }),
      dial: (url, handler, { connectTimeoutMs, maxFrameBytes }) =>
        transport.dial(url, handler, { connectTimeoutMs, maxFrameBytes, maxHandshakes: 9, maxHandshakesPerAddress: 9 }),
    }
    const region = await openRegion({
      ...this.#options,
      region: 'eu',
      location: 'shared',
      processes: { ...this.#options.processes, host: name, port: PORT },
      ports: { clock: process.clock, random, shared: this.#engine(process), processes: sockets },
    })
    return { name, region, process }
  }

  #engine(process: ReplicaProcess): SharedEngine {
    return {
      connect: async (location, { member }) => {
        this.#members.set(member.id, { member, process })
        const isLive = (id: string | undefined) => this.#members.get(id ?? '')?.process.isAlive() === true
        return {
          shards: this.#owners.length,
          leaseMs: undefined,
          renew: async () => ({
            members: [...this.#members.values()].flatMap(({ member }) => (isLive(member.id) ? member : [])),
            owners: this.#owners.map((id) => (isLive(id) ? this.#members.get(id!)!.member : undefined)),
          }),
          open: async (shard) => {
            if (isLive(this.#owners[shard])) return undefined
            const formerOwner = this.#owners[shard]
            const dead = this.#members.get(formerOwner ?? '')
            if (dead && shard > 0) this.disks[shard]!.handleCrash(dead.process)
            this.#owners[shard] = member.id
            const storage = await (shard === 0 ? process.ports.storage : this.disks[shard]!.engine(process)).open(
              location,
            )
            const close = async () => {
              await storage.close()
              this.#owners[shard] = undefined
            }
            const rows = this.failing.has(process.machine) ? { ...storage.rows, get: refuse } : storage.rows
            return { journal: storage.journal, rows, place: storage.place, close }
          },
          close: async () => void this.#members.delete(member.id),
        }
      },
    }
  }

  /** Frames between the two processes wait until {@link join}, and their connections stay open. */
  part(a: string, b: string): void {
    this.#network.block(a, b)
    this.#network.block(b, a)
  }

  /** Like {@link part}, in one direction. */
  mute(from: string, to: string): void {
    this.#network.block(from, to)
  }

  join(a: string, b: string): void {
    this.#network.unblock(a, b)
    this.#network.unblock(b, a)
  }

  reset(a: string, b: string): void {
    this.#network.reset(a, b)
  }

  async close(): Promise<void> {
    this.#isOver = true
    await this.#passing
  }
}
