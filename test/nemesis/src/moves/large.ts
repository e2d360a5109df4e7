/** Moves a large region from one shard in a directory to 16 on PostgreSQL, under a steady load. */

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import type { RegionOptions } from '@sojourn/region'
import { MB, sum } from '../numbers.js'
import { atRate, newSignal, pause, until } from '../pause.js'
import { Contenders } from '../processes/contenders.js'
import type { Fleet } from '../processes/fleet.js'
import { Member } from '../processes/member.js'
import { oneOf } from '../random.js'
import { addressOf, BURST_MS, COMMON, type Figure, none, type Run, tracedFleet } from './run.js'

const CALLS_A_SECOND = 1_000
/** Shares of the calls. The others read. */
const INCREMENTS = 0.3
const LOGOUTS = 0.01
/** Before the first restart, between the two, and after the move. */
const CALM_MS = 3_000
const SLOW_MS = 300
const MAX_WAIT_MS = 2_000
const MAX_MOVE_S = 600
const MEMORY_EVERY_MS = 3_000

/** A process without sessions, its cache and its buffers. */
const BASE_BYTES = 96 * MB
/** A process has the index of the old place, and that of the new one. */
const INDEX_BYTES = 2 * 80

const PREFIX = 'session-'
const DATA = { n: 0, user: 'somebody@example.com', roles: ['customer'], cart: { tea: 2 }, token: 'x'.repeat(70) }
const ENDED = -1
const NOBODY = { value: undefined, error: 'no process runs' }

/** Calls random sessions at a fixed rate, however long the answers take. */
class Load {
  readonly failed: string[] = []
  readonly wrong: string[] = []
  /** For each session, its count or `ENDED`. */
  readonly counts: Int32Array
  calls = 0
  /** The longest call, by the phase in which it began. */
  readonly longestMs = { restarts: 0, move: 0 }
  phase: keyof Load['longestMs'] = 'restarts'
  readonly #run: Run
  readonly #fleet: Fleet
  /** Sessions with an open call, so that each answer is certain. */
  readonly #busy = new Set<number>()
  readonly #over = newSignal()
  #tracedAt = 0

  constructor(run: Run, fleet: Fleet, sessions: number) {
    this.#run = run
    this.#fleet = fleet
    this.counts = new Int32Array(sessions)
    void atRate(CALLS_A_SECOND, this.#over.signal, async (_, open) => open < sessions / 2 && this.#call())
  }

  async #call(): Promise<void> {
    const { random, trace } = this.#run
    let number: number
    do number = Math.floor(random() * this.counts.length)
    while (this.#busy.has(number))
    const [count, draw, start, phase] = [this.counts[number]!, random(), performance.now(), this.phase]
    const call = count === ENDED || draw > INCREMENTS + LOGOUTS ? 'get' : draw < LOGOUTS ? 'end' : 'increment'
    const expected = { get: count, increment: count + 1, end: ENDED }[call]
    this.calls++
    this.#busy.add(number)
    const member: Member | undefined = oneOf(this.#fleet.running(), random)
    const { value = ENDED, error } = (await member?.make(call, `${PREFIX}${number}`, '/n')) ?? NOBODY
    const ms = performance.now() - start
    if (ms > SLOW_MS && start > this.#tracedAt + SLOW_MS) {
      this.#tracedAt = start
      trace(`a call has waited ${Math.round(ms)} ms`)
    }
    this.longestMs[phase] = Math.max(this.longestMs[phase], ms)
    this.#busy.delete(number)
    if (error !== undefined) return void this.failed.push(error)
    if (value !== expected) this.wrong.push(`${call} answered ${value}, not ${expected}`)
    this.counts[number] = expected
  }

  async stop(): Promise<void> {
    this.#over.abort()
    await until('the last answers', () => this.#busy.size === 0)
  }
}

/** @param kept a directory with the same sessions, which is created if it is missing */
const fill = async (options: RegionOptions, sessions: number, kept: string | undefined): Promise<void> => {
  const location = String(options.location)
  if (kept && existsSync(kept)) return cpSync(kept, location, { recursive: true })
  const member = await Member.start(options)
  const { error } = await member.make('fill', PREFIX, sessions, DATA)
  await member.close()
  if (error !== undefined) throw new Error(error)
  if (kept) cpSync(location, kept, { recursive: true })
}

/** Returns a function that ends the watch, with the most memory that one process has used. */
const watchMemory = ({ trace }: Run, fleet: Fleet): (() => number) => {
  let most = 0
  const timer = setInterval(async () => {
    const answers = await Promise.all(fleet.running().map((member) => member.make('memory')))
    const used = answers.map(({ value }) => Number(value ?? 0))
    trace(`memory: ${used.map((bytes) => Math.round(bytes / MB)).join(', ')} MB`)
    most = Math.max(most, ...used)
  }, MEMORY_EVERY_MS).unref()
  return () => {
    clearInterval(timer)
    return most
  }
}

/** Reads all sessions in a new process, which has nothing of the move in its memory. */
const totalsIn = async ({ movedFrom: _, ...options }: RegionOptions): Promise<string> => {
  const reader = await Member.start(options)
  await until('the leases of the killed processes', async () => (await reader.view())?.own === options.shards)
  const { value, error } = await reader.make('totals')
  await reader.stop('SIGKILL')
  return error ?? JSON.stringify(value)
}

export const large = async (run: Run, sessions: number, kept: string | undefined): Promise<Figure[]> => {
  const location = join(run.directory, 'large')
  // A small cache, so that it does not hide what else grows.
  const before = { ...COMMON, region: 'eu', location, limits: { maxCacheEntries: 5_000 } }
  const after = { ...before, location: addressOf(run, 'large'), movedFrom: location, shards: 16 }
  await fill(before, sessions, kept)
  // Otherwise, the first hand-over would wait until the disk has all these files.
  execFileSync('sync')
  const fleet = tracedFleet(run, before)
  await fleet.scale(2)
  const load = new Load(run, fleet, sessions)
  const contenders = new Contenders(fleet.running, run.random, BURST_MS)
  const mostMemory = watchMemory(run, fleet)
  await pause(CALM_MS)
  const start = performance.now()
  await fleet.restart({ ...after, processes: { host: '127.0.0.1' } }, CALM_MS)
  load.phase = 'move'
  await until('the move', () => fleet.isSettled(), 2 * MAX_MOVE_S * 1000)
  const seconds = (performance.now() - start) / 1000
  await pause(CALM_MS)
  await Promise.all([load.stop(), contenders.stop()])
  const memory = mostMemory()
  const live = load.counts.filter((count) => count !== ENDED)
  const expected = JSON.stringify({ sessions: live.length, sum: sum(live) })
  await fleet.stop()
  const found = await totalsIn(fleet.options)
  await run.porcupine.judge(contenders.take())
  const allowed = BASE_BYTES + INDEX_BYTES * sessions
  return [
    { name: 'sessions', value: sessions },
    { name: 'calls', value: load.calls },
    none('failed calls', load.failed),
    none('wrong answers', load.wrong),
    none('differences afterwards', found === expected ? [] : [`${found}, not ${expected}`]),
    { name: 'processes that crashed', value: fleet.crashes, atMost: 0 },
    { name: 'longest call during the restarts', value: load.longestMs.restarts, unit: 'ms', atMost: MAX_WAIT_MS },
    { name: 'longest call during the move', value: load.longestMs.move, unit: 'ms', atMost: MAX_WAIT_MS },
    { name: 'restarts, move and erasure', value: seconds, unit: 's', atMost: MAX_MOVE_S },
    { name: 'objects and buffers of a process', value: memory / MB, unit: 'MB', atMost: allowed / MB },
  ]
}
