/** The command `npm run nemesis:moves`: moves and splits regions of real processes, under load and faults. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Porcupine } from '../processes/porcupine.js'
import { randomFrom } from '../processes/random.js'
import { Service } from '../processes/service.js'
import { faults } from './faults.js'
import { large } from './large.js'
import { linked } from './linked.js'
import { type Figure, none, type Run } from './run.js'

const USAGE = `Moves and splits regions on this machine, with a PostgreSQL that it starts. Prints each figure beside its target.

  npm run nemesis:moves -- [scenario…] [--seed 1] [--untimed] [--verbose]

  large     from one shard in a directory to 16 on PostgreSQL, under 1,000 calls a second
              --sessions 1000000   --keep DIRECTORY, to create them only once
  linked    three linked regions, from 1 to 4 to 16 shards
  kills     kill -9 at each step of a move
              --kills 200   --regions 3, the number that move at the same time
  outages   a full disk or a killed PostgreSQL at each step. Filling needs the right to mount a tmpfs
              --outages 40

Without a scenario it runs all. Ends with 1 if a target is missed; --untimed excuses the times, for a busy machine.
The check of linearizability needs Go: INSTALL=1 test/services/porcupine.sh check
`

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seed: { type: 'string', default: '1' },
    sessions: { type: 'string', default: '1000000' },
    keep: { type: 'string' },
    kills: { type: 'string', default: '200' },
    regions: { type: 'string', default: '3' },
    outages: { type: 'string', default: '40' },
    untimed: { type: 'boolean' },
    verbose: { type: 'boolean' },
    help: { type: 'boolean' },
  },
})

const SCENARIOS: { readonly [name: string]: (run: Run) => Promise<Figure[]> } = {
  large: (run) => large(run, Number(values.sessions), values.keep),
  linked,
  kills: (run) => faults(run, 'kills', Number(values.kills), Math.max(1, Number(values.regions))),
  // One at a time, because an outage would hit the others' database, too.
  outages: (run) => faults(run, 'outages', Number(values.outages), 1),
}

const say = (text: string) => void process.stdout.write(`${text}\n`)
const trace = (text: string) => void (values.verbose && say(`${(performance.now() / 1000).toFixed(2)} ${text}`))

/** Returns false if the figure misses its target. */
const report = ({ name, value, unit = '', atMost, details = [] }: Figure): boolean => {
  const text = (number: number) => `${Math.round(number).toLocaleString('en-US')} ${unit}`.trim()
  const isMet = atMost === undefined || value <= atMost
  const target = atMost === undefined ? '' : `   at most ${text(atMost)}${isMet ? '' : '   MISSED'}`
  say(`  ${name.padEnd(46)}${text(value).padStart(10)}${target}`)
  for (const detail of details) say(`      ${detail}`)
  return isMet || (values.untimed === true && (unit === 'ms' || unit === 's'))
}

const play = async (names: readonly string[]): Promise<void> => {
  const postgres = await Service.start('postgres')
  const directory = mkdtempSync(join(tmpdir(), 'sojourn-moves-'))
  // The last listener, so that the processes are killed and the disks unmounted before.
  const exit = async (code: number) => {
    await postgres[Symbol.asyncDispose]()
    process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 })).exit(code)
  }
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => exit(1))
  let isFine = true
  try {
    for (const name of names) {
      say(`${name}, seed ${values.seed}`)
      const [random, porcupine] = [randomFrom(Number(values.seed)), await Porcupine.find()]
      const figures = await SCENARIOS[name]!({ random, directory, postgres, porcupine, trace })
      if (!porcupine.isSkipped) figures.push(none('histories not shown to be linearizable', porcupine.findings))
      if (figures.map(report).includes(false)) isFine = false
      say(`  ${porcupine.summary}`)
    }
  } catch (error) {
    say(`  FAILED: ${(error as Error).stack}`)
    isFine = false
  }
  await exit(isFine ? 0 : 1)
}

const numbers = [values.seed, values.sessions, values.kills, values.regions, values.outages]
if (values.help) say(USAGE)
else if (positionals.some((name) => !Object.hasOwn(SCENARIOS, name)) || numbers.some((text) => !/^\d+$/.test(text))) {
  say(`Unknown scenario, or not a whole number.\n\n${USAGE}`)
  process.exitCode = 2
} else await play(positionals.length > 0 ? positionals : Object.keys(SCENARIOS))
