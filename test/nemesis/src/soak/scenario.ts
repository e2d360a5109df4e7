/** The soak scenario: runs the production app for hours under faults, or ages regions by time or work. */

import { installApp } from '../app/instance.js'
import { Regions } from '../app/regions.js'
import { Shop } from '../app/shop.js'
import { scratchDirectory } from '../cleanup.js'
import { MB } from '../numbers.js'
import { newSignal, pause } from '../pause.js'
import { randomFrom } from '../random.js'
import { flag, type OptionsOf, type Scenario, SEED_FLAG } from '../scenario.js'
import { Service } from '../service.js'
import { disturb, NAMES, SESSION } from './fleet.js'
import { liveThroughMonths, MIN_DAYS } from './months/run.js'
import { Report } from './report.js'
import { Shoppers, THINK_MS } from './shoppers.js'
import { ageByWork, MIN_TABLES } from './work/run.js'

const ABOUT = `Runs examples/production in three regions of two instances, on a private PostgreSQL, all on 127.0.0.1.
Users log in, shop and log out, while instances are restarted and killed, and links are cut.
A run fails if an answer broke a promise of the specification. A request that fails or times out is only counted.

  npm run nemesis -- soak --days 120 --plot months.svg

With --days, two regions live through that time on a clock that skips: in directories, and then in PostgreSQL and Redis.
A run fails unless memory, storage, idle traffic and the cost of a start level off, within their bounds.

  TMPDIR=/dev/shm npm run nemesis -- soak --tables 100000

With --tables, one server works without a restart until LevelDB has written that many tables. A peer and a client reconnect after every ten.
A run fails unless every file, the descriptors, the memory and the cost of a start level off. It needs Linux, and a tmpfs saves it the wait for the disk.`

const flags = {
  minutes: flag.positive('how long', 120),
  rate: flag.positive('requests a second', 3),
  seed: SEED_FLAG,
  shards: flag.whole('the number of shards', 2),
  memory: flag.positive('the budget of each instance in MB', 32),
  days: flag.whole('live through this many days instead', undefined, { min: MIN_DAYS }),
  plot: flag.text('draw the figures of those days as an SVG', 'FILE'),
  tables: flag.whole('age a server by this many tables instead', undefined, { min: MIN_TABLES }),
}
type Options = OptionsOf<typeof flags>

const MINUTE_MS = 60_000

const soak = async (regions: Regions, report: Report, databaseUrl: string, options: Options, signal: AbortSignal) => {
  const { rate, seed } = options
  const shoppers = new Shoppers(new Shop(regions.pick, report), () => report.phase === 'calm', signal)
  const seeds = randomFrom(seed)
  const newSeed = () => Math.floor(seeds() * 2 ** 31)
  const keepDisturbing = async (random: () => number) => {
    for (;;) {
      await pause(20_000 + random() * 40_000, signal)
      if (signal.aborted) return
      await disturb(regions, report, random, signal)
    }
  }
  const sample = async () => {
    for (let due = performance.now() + MINUTE_MS; ; due += MINUTE_MS) {
      await pause(due - performance.now(), signal)
      if (signal.aborted) return
      await report.sample(regions, databaseUrl)
    }
  }
  // A fault that is under way ends with the run.
  const faults = keepDisturbing(randomFrom(newSeed()))
  const users = Array.from({ length: Math.ceil((rate * THINK_MS) / 1000) }, () => shoppers.run(newSeed()))
  const done = Promise.all([...users, sample()])
  await Promise.race([done, faults.then(() => done)])
}

export const scenario: Scenario<typeof flags> = {
  about: ABOUT,
  flags,
  async play(options, { catchInterrupt }) {
    if (options.days) return liveThroughMonths(options.days, options.plot)
    if (options.tables) return ageByWork(options.tables)
    const { url: databaseUrl } = await Service.start('postgres')
    const report = new Report()
    const { log, violated } = report
    const app = installApp(scratchDirectory('soak'), true)
    const region = { shards: options.shards, memory: options.memory * MB, session: SESSION }
    const regions = new Regions({ app, databaseUrl, region, hasBalancer: true, log, violated })
    log(`${JSON.stringify(options)} on Node.js ${process.version}`)
    log(report.legend())
    await regions.open(NAMES)
    const over = newSignal()
    // One more second lets the last minute have its line.
    void pause(options.minutes * MINUTE_MS + 1000, catchInterrupt()).then(() => over.abort())
    await soak(regions, report, databaseUrl, options, over.signal).finally(() => process.stdout.write(report.summary()))
    return report.violations === 0
  },
}
