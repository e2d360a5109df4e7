/** The scenario of `npm run nemesis -- processes`: kills, pauses and restarts the processes of one region under load. */

import { resolve } from 'node:path'
import { ALL_MUTATIONS } from '@sojourn/sim'
import { bugEnv, bugFlag } from '../bugs.js'
import { scratchDirectory } from '../cleanup.js'
import { percentile } from '../numbers.js'
import { pause, until } from '../pause.js'
import { openProxy } from '../proxy.js'
import { oneOf, randomFrom } from '../random.js'
import { flag, type OptionsOf, type Scenario, SEED_FLAG, UsageError } from '../scenario.js'
import { Service } from '../service.js'
import { Contenders } from './contenders.js'
import { Fleet } from './fleet.js'
import { Member } from './member.js'
import { Porcupine } from './porcupine.js'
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

const ABOUT = `Runs one region in several processes of this machine, and judges what its visitors saw.

  npm run nemesis -- processes --rounds 200 --seed 7 --shards 4 --lease 3000 --faults kill,pause

Servers: ${Object.keys(SERVERS).join(', ')}.
Faults: kill a process, pause one for longer than its lease, close one, drain one and then kill it,
scale their number; with --server, crash a server.
A run passes if no acknowledged write was lost, no old state was shown, and all histories are linearizable.
The check of linearizability needs Go: INSTALL=1 test/services/porcupine.sh check`

const FAULTS = ['kill', 'pause', 'close', 'drain', 'scale', 'crash'] as const
type Fault = (typeof FAULTS)[number]

const flags = {
  location: flag.text('a database of your own (a new directory)', 'URL'),
  server: flag.oneOf('a database that the run starts, and kills', Object.keys(SERVERS)),
  beside: flag.text('another built checkout, which runs every second process', 'DIR'),
  bug: bugFlag(ALL_MUTATIONS),
  faults: flag.someOf('faults to bring about (all)', 'fault', FAULTS),
  lease: flag.positive('the lease of a process, in milliseconds', 1_000),
  rounds: flag.whole('the number of faults', 20, { min: 0 }),
  seed: SEED_FLAG,
  shards: flag.whole("the number of shards (the location's default)", undefined),
  clients: flag.switch('call through two socket clients, which outlive the faults'),
}
type Options = OptionsOf<typeof flags>

const MAX_PROCESSES = 4
const VISITORS = 16
/** The histories before the first fault. Even a short run on a busy machine has so many. */
const CALM_HISTORIES = 10
/** The least time between two faults. */
const CALM_MS = 1_500
/** Within this time after a fault, every visitor must get an answer again. */
const RECOVERY_MS = 120_000

/** Starts two processes that call the region as its clients, through a TCP load balancer for the current `ports`. */
const startClients = async (ports: () => readonly number[]): Promise<Member[]> => {
  let connections = 0
  const { url } = await openProxy(() => {
    const port = ports()[connections++ % ports().length]
    return port === undefined ? undefined : { host: '127.0.0.1', port }
  })
  const start = async () => {
    const client = await Member.start({ region: 'eu', location: ':memory:' })
    const { error } = await client.make('connect', url)
    if (error) throw new Error(`a client did not connect: ${error}`)
    return client
  }
  await until('a process to serve clients', () => ports().length > 0)
  return Promise.all([start(), start()])
}

/** Starts the region in two processes. `callers` gives the processes that make the judged calls. */
const startRegion = async (location: string, { beside, bug, clients, lease, shards }: Options) => {
  // The processes of the region inherit it.
  Object.assign(process.env, bugEnv(bug), clients && { NEMESIS_RETRIES: scratchDirectory('retries') })
  const processes = { host: '127.0.0.1', lease }
  const options = { region: 'eu', location, secret: 'the secret of the nemesis', processes, ...(shards && { shards }) }
  const ports = new WeakMap<Member, number>()
  const serve = async (member: Member) => ports.set(member, (await member.make('serve')).value as number)
  let startCount = 0
  const fleet = new Fleet(options, () => {
    const checkout = startCount++ % 2 === 0 ? beside : undefined
    const member = new Member(
      options,
      undefined,
      checkout && resolve(checkout, 'test/nemesis/dist/processes/worker.js'),
    )
    if (clients) void member.started.then(() => serve(member))
    return member
  })
  await fleet.scale(2)
  const started = clients && (await startClients(() => fleet.running().flatMap((member) => ports.get(member) ?? [])))
  return { fleet, callers: started ? () => started : fleet.running }
}

/** Resolves when the fault is over, and all processes run again. */
const inject = async (fault: Fault, fleet: Fleet, leaseMs: number, random: () => number): Promise<void> => {
  const member = oneOf(fleet.members, random)
  if (fault === 'scale') return fleet.scale(1 + Math.floor(random() * MAX_PROCESSES))
  if (fault === 'pause') return member.freeze(2 * leaseMs)
  if (fault === 'drain') await member.make('drain').then(() => pause(random() * 2 * leaseMs))
  await (fault === 'close' ? member.close() : member.stop('SIGKILL'))
  await fleet.scale(fleet.members.length)
}

const report = ({ calls, failed }: Findings, longest: ReadonlyMap<Fault, number[]>): void => {
  console.log(`\n${calls} calls. The longest time without an answer, by fault (median, maximum):`)
  for (const [fault, times] of longest) {
    const waits = [0.5, 1].map((share) => `${Math.round(percentile(times, share))} ms`)
    if (times.length > 0) console.log(`  ${fault}: ${waits.join(', ')} in ${times.length} rounds`)
  }
  console.log('Failed calls:')
  for (const [error, count] of failed) console.log(`  ${count} × ${error}`)
}

const play = async (options: Options): Promise<boolean> => {
  const { seed, rounds, faults = FAULTS.filter((fault) => options.server || fault !== 'crash') } = options
  if (faults.includes('crash') && !options.server) throw new UsageError('--faults: crash needs --server')
  const { settings = [], query = '' } = SERVERS[options.server ?? ''] ?? {}
  const server = options.server ? await Service.start(options.server, ...settings) : undefined
  const location = server ? server.url + query : (options.location ?? scratchDirectory('nemesis'))
  const porcupine = await Porcupine.find()
  const random = randomFrom(seed)
  const { fleet, callers } = await startRegion(location, options)
  const visitors = new Visitors(callers, randomFrom(seed + 1), VISITORS)
  const visiting = visitors.run()
  const contenders = new Contenders(callers, randomFrom(seed + 2))
  await until('the first histories', () => contenders.complete >= CALM_HISTORIES)
  const longest = new Map<Fault, number[]>(FAULTS.map((fault) => [fault, []]))
  for (let number = 1; number <= rounds; number++) {
    const fault = oneOf(faults, random)
    visitors.takeLongestMs()
    visitors.fault = fault
    if (fault === 'crash') for (const command of ['crash', 'start'] as const) await server!.run(command)
    else await inject(fault, fleet, options.lease, random)
    await pause(CALM_MS)
    await visitors.recovered(RECOVERY_MS)
    longest.get(fault)!.push(visitors.takeLongestMs())
    await porcupine.judge(contenders.take())
    const { calls, broken } = visitors.findings
    console.log(
      `${number}/${rounds} ${fault}: ${fleet.running().length} processes, ${calls} calls, ${broken.length + porcupine.broken.length} broken promises`,
    )
  }
  visitors.stop()
  await Promise.all([visiting, contenders.stop()])
  await visitors.settle()
  if (options.clients) await Promise.all(callers().map((client) => client.stop('SIGKILL')))
  await fleet.scale(0)
  await porcupine.judge(contenders.take())
  report(visitors.findings, longest)
  console.log(porcupine.summary)
  const broken = [...porcupine.findings, ...visitors.findings.broken]
  if (fleet.crashes > 0) broken.unshift(`${fleet.crashes} processes have ended by themselves`)
  for (const promise of broken.slice(0, 20)) console.log(`BROKEN: ${promise}`)
  return broken.length === 0
}

export const scenario: Scenario<typeof flags> = { about: ABOUT, flags, play }
