/** Reads and checks the arguments of `npm run nemesis:links`. */
import { parseArgs } from 'node:util'
import { bytesPerMsOf } from '../wan.js'
import type { RunSettings } from './run.js'
import { SITUATIONS } from './situations.js'
import { SESSION_BYTES } from './users.js'

/** The one situation that has regions and apps of its own, in directories. See `travel.ts`. */
export const TRAVEL = 'travel'
const NAMES = [...Object.keys(SITUATIONS), TRAVEL]

export const USAGE = `Runs examples/production in two and three regions, over bad links with a round trip of 80 ms, all on 127.0.0.1.

  npm run nemesis:links -- [options]

  --server NAME  directory, or postgres for a private PostgreSQL (directory)
  --only NAMES   some situations, with commas
  --minutes N    repeat the situations for this long, and show whether memory grows (one pass)
  --sessions N   sessions of 4.5 kB. A burst has as many edits (2000)
  --rate N       steady writes a second, in all regions together (40)
  --mbit N       the bandwidth of each direction, in Mbit/s (2)
  --seconds N    the duration of a fault (30)
  --patience N   seconds to wait for level links (30, plus twice the time that all sessions need on the wire)
  --shards N     (1 in a directory, 16 on PostgreSQL)
  --memory N     the budget of each instance in MB. A small one keeps few commits for the links (32)
  --seed N       decides the users' choices; the machine decides their timing (1)

${Object.entries(SITUATIONS)
  .map(([name, { what }]) => `  ${name.padEnd(10)} ${what}`)
  .join('\n')}
  ${TRAVEL.padEnd(10)} Browsers change their region between requests, with the middleware, SojournStore, Better Auth and Astro

Ends with 1 if a region differs from the ledger, or if a link does not get level. A failed request is only counted.`

export interface Settings extends RunSettings {
  readonly server: 'directory' | 'postgres'
  readonly names: readonly string[]
  /** Undefined for one pass. */
  readonly minutes: number | undefined
  readonly shards: number
  /** In MB. */
  readonly memory: number
}

const TEXT = { type: 'string' } as const
const NUMBERS = {
  minutes: TEXT,
  sessions: TEXT,
  rate: TEXT,
  mbit: TEXT,
  seconds: TEXT,
  patience: TEXT,
  shards: TEXT,
  memory: TEXT,
  seed: TEXT,
}
const WHOLE_NUMBERS = ['sessions', 'shards', 'memory', 'seed']
const BASE_PATIENCE_MS = 30_000

/**
 * Returns undefined for `--help`.
 * @throws an error for the user
 */
export const readSettings = (args: readonly string[]): Settings | undefined => {
  const options = { ...NUMBERS, server: TEXT, only: TEXT, help: { type: 'boolean' } } as const
  const { values } = parseArgs({ args: [...args], options })
  if (values.help) return undefined
  const numberOf = (name: keyof typeof NUMBERS): number | undefined => {
    if (values[name] === undefined) return undefined
    const value = Number(values[name])
    const isWhole = WHOLE_NUMBERS.includes(name)
    const isInRange = value > 0 || (name === 'seed' && value === 0)
    if (isInRange && (isWhole ? Number.isSafeInteger(value) : Number.isFinite(value))) return value
    throw new Error(`--${name} is "${values[name]}". Give a positive ${isWhole ? 'whole ' : ''}number`)
  }
  const { server = 'directory' } = values
  if (server !== 'directory' && server !== 'postgres')
    throw new Error(`--server is "${server}". Give directory or postgres`)
  const names = values.only?.split(',').map((name) => name.trim()) ?? NAMES
  const unknown = names.find((name) => !NAMES.includes(name))
  if (unknown !== undefined) throw new Error(`--only: there is no situation "${unknown}"`)
  const sessions = numberOf('sessions') ?? 2_000
  const mbit = numberOf('mbit') ?? 2
  const patience = numberOf('patience')
  const copyMs = (sessions * SESSION_BYTES) / bytesPerMsOf(mbit)
  return {
    server,
    names,
    minutes: numberOf('minutes'),
    sessions,
    rate: numberOf('rate') ?? 40,
    mbit,
    faultMs: 1_000 * (numberOf('seconds') ?? 30),
    patienceMs: patience === undefined ? BASE_PATIENCE_MS + 2 * copyMs : 1_000 * patience,
    shards: numberOf('shards') ?? (server === 'postgres' ? 16 : 1),
    memory: numberOf('memory') ?? 32,
    seed: numberOf('seed') ?? 1,
  }
}
