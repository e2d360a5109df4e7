/** The command `npm run nemesis:processes`: kills, pauses and restarts the processes of one region under load. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import type { RegionOptions } from '@sojourn/region'
import { bugEnv, REGION_BUGS } from '../bugs.js'
import { until } from '../moves/run.js'
import { pause } from '../pause.js'
import { startBalancer } from './balancer.js'
import { Contenders } from './contenders.js'
import { Member } from './member.js'
import { Porcupine } from './porcupine.js'
import { randomFrom } from './random.js'
import { Service } from './service.js'
import { type Findings, Visitors } from './visitors.js'

const DURABLE = ['--appendonly', 'yes', '--appendfsync', 'always']

/** The scripts of test/services, with settings under which they promise to keep every confirmed write. */
const SERVERS: { readonly [name: string]: { readonly settings?: readonly string[]; readonly query?: string } } = {
  postgres: {},
  redis: { settings: DURABLE },
  valkey: { settings: DURABLE },
  'redis-cluster': { query: '?wait=1' },
  mongod: { settings: ['3'] },
  ferretdb: {},
  ignite: {},
}

const USAGE = `Runs one region in several processes of this machine, and judges what its visitors saw.

  npm run nemesis:processes                                     20 rounds on a directory
  npm run nemesis:processes -- --location postgres://…          on a database of your own
  npm run nemesis:processes -- --server redis                   on a database that it starts, and kills
  npm run nemesis:processes -- --rounds 200 --seed 7 --shards 4 --lease 3000 --faults kill,pause
  npm run nemesis:processes -- --bug mark-after-the-answer      with a seeded bug of the simulator
  npm run nemesis:processes -- --clients                        through two socket clients, which outlive the faults
  npm run nemesis:processes -- --beside ../earlier              every second process from another built checkout

Servers: ${Object.keys(SERVERS).join(', ')}.
Faults: kill a process, pause one for longer than its lease, close one, drain one and then kill it,
scale their number; with --server, crash a server.
Ends with 0 if no acknowledged write was lost, no old state was shown, and all histories are linearizable; otherwise with 1.
The check of linearizability needs Go: INSTALL=1 test/services/porcupine.sh check
`

const { values } = parseArgs({
  options: {
    location: { type: 'string' },
    server: { type: 'string' },
    beside: { type: 'string' },
    bug: { type: 'string' },
    faults: { type: 'string' },
    lease: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '20' },
    seed: { type: 'string', default: '1' },
    shards: { type: 'string' },
    clients: { type: 'boolean' },
    help: { type: 'boolean' },
  },
})

const MAX_PROCESSES = 4
const VISITORS = 16
/** The histories before the first fault. Even a short run on a busy machine has so many. */
const CALM_HISTORIES = 10
const LEASE_MS = Number(values.lease)
/** The least time between two faults. */
const CALM_MS = 1_500
/** Within this time after a fault, every visitor must get an answer again. */
const RECOVERY_MS = 120_000

const say = (text: string) => void process.stdout.write(`${text}\n`)

type Fault = 'kill' | 'pause' | 'close' | 'drain' | 'scale' | 'crash'
const POSSIBLE: readonly Fault[] = [
  'kill',
  'pause',
  'close',
  'drain',
  'scale',
  ...(values.server ? (['crash'] as const) : []),
]
const FAULTS = (values.faults?.split(',') ?? POSSIBLE) as readonly Fault[]

class Round {
  readonly #members: Member[] = []
  readonly #options: RegionOptions
  readonly #random: () => number
  readonly #clientPorts = new WeakMap<Member, number>()
  #startCount = 0

  constructor(options: RegionOptions, random: () => number) {
    this.#options = options
    this.#random = random
  }

  readonly running = (): readonly Member[] => this.#members.filter(({ isRunning }) => isRunning)

  async #startMember(): Promise<Member> {
    const checkout = this.#startCount++ % 2 === 0 ? values.beside : undefined
    const member = await Member.start(
      this.#options,
      checkout && resolve(checkout, 'test/nemesis/dist/processes/worker.js'),
    )
    if (values.clients) this.#clientPorts.set(member, (await member.make('serve')).value as number)
    return member
  }

  /** Starts two processes that call the region as its clients. */
  async startClients(): Promise<Member[]> {
    const url = await startBalancer(() => this.running().flatMap((member) => this.#clientPorts.get(member) ?? []))
    const start = async () => {
      const client = await Member.start({ region: 'eu', location: ':memory:' })
      const { error } = await client.make('connect', url)
      if (error) throw new Error(`a client did not connect: ${error}`)
      return client
    }
    return Promise.all([start(), start()])
  }

  async scale(count: number): Promise<void> {
    while (this.#members.length < count) this.#members.push(await this.#startMember())
    while (this.#members.length > count) await this.#members.shift()!.close()
  }

  async bring(fault: Exclude<Fault, 'crash'>): Promise<void> {
    const at = Math.floor(this.#random() * this.#members.length)
    const member = this.#members[at]!
    if (fault === 'scale') return this.scale(1 + Math.floor(this.#random() * MAX_PROCESSES))
    if (fault === 'pause') {
      member.pause()
      await pause(2 * LEASE_MS)
      return member.resume()
    }
    if (fault === 'drain') await member.make('drain').then(() => pause(this.#random() * 2 * LEASE_MS))
    this.#members.splice(at, 1)
    await (fault === 'close' ? member.close() : member.kill())
    this.#members.push(await this.#startMember())
  }
}

const report = ({ calls, failed }: Findings, longest: ReadonlyMap<Fault, number[]>): void => {
  say(`\n${calls} calls. The longest time without an answer, by fault (median, maximum):`)
  for (const [fault, times] of longest) {
    times.sort((a, b) => a - b)
    if (times.length > 0)
      say(
        `  ${fault}: ${Math.round(times[times.length >> 1]!)} ms, ${Math.round(times.at(-1)!)} ms in ${times.length} rounds`,
      )
  }
  say('Failed calls:')
  for (const [error, count] of failed) say(`  ${count} × ${error}`)
}

const play = async (options: RegionOptions, rounds: number, seed: number, server?: Service): Promise<boolean> => {
  const porcupine = await Porcupine.find()
  const random = randomFrom(seed)
  const round = new Round(options, random)
  await round.scale(2)
  const clients = values.clients ? await round.startClients() : []
  const callers = values.clients ? () => clients : round.running
  const visitors = new Visitors(callers, randomFrom(seed + 1), VISITORS)
  const visiting = visitors.run()
  const contenders = new Contenders(callers, randomFrom(seed + 2))
  await until('the first histories', () => contenders.complete >= CALM_HISTORIES)
  const longest = new Map<Fault, number[]>(FAULTS.map((fault) => [fault, []]))
  for (let number = 1; number <= rounds; number++) {
    const fault = FAULTS[Math.floor(random() * FAULTS.length)]!
    visitors.takeLongestMs()
    visitors.fault = fault
    if (fault === 'crash') for (const command of ['crash', 'start'] as const) await server!.run(command)
    else await round.bring(fault)
    await pause(CALM_MS)
    await visitors.recovered(RECOVERY_MS)
    longest.get(fault)!.push(visitors.takeLongestMs())
    await porcupine.judge(contenders.take())
    const { calls, broken } = visitors.findings
    say(
      `${number}/${rounds} ${fault}: ${round.running().length} processes, ${calls} calls, ${broken.length + porcupine.broken.length} broken promises`,
    )
  }
  visitors.stop()
  await Promise.all([visiting, contenders.stop()])
  await visitors.settle()
  await Promise.all(clients.map((client) => client.kill()))
  await round.scale(0)
  await porcupine.judge(contenders.take())
  report(visitors.findings, longest)
  say(porcupine.summary)
  const broken = [...porcupine.findings, ...visitors.findings.broken]
  for (const promise of broken.slice(0, 20)) say(`BROKEN: ${promise}`)
  return broken.length === 0
}

if (values.help) say(USAGE)
else if (
  FAULTS.some((fault) => !POSSIBLE.includes(fault)) ||
  (values.server && !SERVERS[values.server]) ||
  (values.bug !== undefined && !REGION_BUGS.some(({ name }) => name === values.bug))
) {
  say(`Unknown fault, server or bug.\n\n${USAGE}`)
  process.exitCode = 2
} else {
  const { settings = [], query = '' } = SERVERS[values.server ?? ''] ?? {}
  const server = values.server ? await Service.start(values.server, ...settings) : undefined
  // The processes of the region inherit it.
  Object.assign(process.env, bugEnv(values.bug, REGION_BUGS))
  const database = server ? server.url + query : values.location
  const directory = database === undefined ? mkdtempSync(join(tmpdir(), 'sojourn-nemesis-')) : undefined
  const retries = values.clients ? mkdtempSync(join(tmpdir(), 'sojourn-retries-')) : undefined
  if (retries) process.env.NEMESIS_RETRIES = retries
  const cleanUp = async () => {
    await server?.[Symbol.asyncDispose]()
    for (const path of [directory, retries]) if (path) rmSync(path, { recursive: true, force: true })
  }
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => cleanUp().finally(() => process.exit(1)))
  const options: RegionOptions = {
    region: 'eu',
    location: database ?? directory!,
    secret: 'the secret of the nemesis',
    processes: { host: '127.0.0.1', lease: LEASE_MS },
    ...(values.shards !== undefined && { shards: Number(values.shards) }),
  }
  const isFine = await play(options, Number(values.rounds), Number(values.seed), server).finally(cleanUp)
  process.exitCode = isFine ? 0 : 1
}
