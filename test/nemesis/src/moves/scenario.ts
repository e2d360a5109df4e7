/** The scenario of `npm run nemesis -- moves`: moves and splits regions of real processes, under load and faults. */

import { scratchDirectory } from '../cleanup.js'
import { Porcupine } from '../processes/porcupine.js'
import { randomFrom } from '../random.js'
import { flag, type OptionsOf, type Scenario, SEED_FLAG } from '../scenario.js'
import { Service } from '../service.js'
import { faults } from './faults.js'
import { large } from './large.js'
import { linked } from './linked.js'
import { type Figure, none, type Run } from './run.js'

const ABOUT = `Moves and splits regions on this machine, with a PostgreSQL that it starts. Prints each figure beside its target.

  npm run nemesis -- moves [case…] [flags]

  large     from one shard in a directory to 16 on PostgreSQL, under 1,000 calls a second
  linked    three linked regions, from 1 to 4 to 16 shards
  kills     kill -9 at each step of a move
  outages   a full disk or a killed PostgreSQL at each step. Filling needs the right to mount a tmpfs

Without a case it runs all. A run fails if a target is missed.
The check of linearizability needs Go: INSTALL=1 test/services/porcupine.sh check`

const flags = {
  seed: SEED_FLAG,
  sessions: flag.whole('large: the number of sessions', 1_000_000),
  keep: flag.text('large: keeps these sessions, to create them only once', 'DIR'),
  kills: flag.whole('the number of kills', 200, { min: 0 }),
  regions: flag.whole('kills: the regions that move at the same time', 3),
  outages: flag.whole('the number of outages', 40, { min: 0 }),
  untimed: flag.switch('excuse missed times, for a busy machine'),
  verbose: flag.switch('print the timeline'),
}

const CASES: { readonly [name: string]: (run: Run, options: OptionsOf<typeof flags>) => Promise<Figure[]> } = {
  large: (run, { sessions, keep }) => large(run, sessions, keep),
  linked,
  kills: (run, { kills, regions }) => faults(run, 'kills', kills, regions),
  // One at a time, because an outage would hit the others' database, too.
  outages: (run, { outages }) => faults(run, 'outages', outages, 1),
}

/** Returns false if the figure misses its target. */
const report = ({ name, value, unit = '', atMost, details = [] }: Figure, isUntimed: boolean): boolean => {
  const text = (number: number) => `${Math.round(number).toLocaleString('en-US')} ${unit}`.trim()
  const isMet = atMost === undefined || value <= atMost
  const target = atMost === undefined ? '' : `   at most ${text(atMost)}${isMet ? '' : '   MISSED'}`
  console.log(`  ${name.padEnd(46)}${text(value).padStart(10)}${target}`)
  for (const detail of details) console.log(`      ${detail}`)
  return isMet || (isUntimed && (unit === 'ms' || unit === 's'))
}

export const scenario: Scenario<typeof flags> = {
  about: ABOUT,
  flags,
  cases: Object.keys(CASES),
  async play(options, { cases }) {
    const postgres = await Service.start('postgres')
    const directory = scratchDirectory('moves')
    const trace = (text: string) => options.verbose && console.log(`${(performance.now() / 1000).toFixed(2)} ${text}`)
    let hasPassed = true
    for (const name of cases) {
      console.log(`${name}, seed ${options.seed}`)
      const [random, porcupine] = [randomFrom(options.seed), await Porcupine.find()]
      const figures = await CASES[name]!({ random, directory, postgres, porcupine, trace }, options)
      if (!porcupine.isSkipped) figures.push(none('histories not shown to be linearizable', porcupine.findings))
      for (const figure of figures) if (!report(figure, options.untimed)) hasPassed = false
      console.log(`  ${porcupine.summary}`)
    }
    return hasPassed
  },
}
