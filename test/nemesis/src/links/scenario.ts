/** The scenario of `npm run nemesis -- links`: takes the production app through a list of bad links. */

import { readFileSync, writeFileSync } from 'node:fs'
import { installApp } from '../app/instance.js'
import { Regions } from '../app/regions.js'
import { Trends } from '../app/trends.js'
import { scratchDirectory } from '../cleanup.js'
import { MB } from '../numbers.js'
import { flag, type OptionsOf, type Scenario, SEED_FLAG } from '../scenario.js'
import { Service } from '../service.js'
import { bytesPerMsOf } from '../wan.js'
import { HEADER, hasPassed, rowOf } from './judge.js'
import { LinksRun } from './run.js'
import { SITUATIONS } from './situations.js'
import { Travel } from './travel.js'
import { SESSION_BYTES } from './users.js'

/** The one situation that has regions and apps of its own, in directories. See `travel.ts`. */
const TRAVEL = 'travel'
const NAMES = [...Object.keys(SITUATIONS), TRAVEL]

const ABOUT = `Runs examples/production in two and three regions, over bad links with a round trip of 80 ms, all on 127.0.0.1.

  npm run nemesis -- links [flags]

${Object.entries(SITUATIONS)
  .map(([name, { what }]) => `  ${name.padEnd(10)} ${what}`)
  .join('\n')}
  ${TRAVEL.padEnd(10)} Browsers change their region between requests, with the middleware, SojournStore, Better Auth and Astro

Each situation prints a row of a Markdown table:

  in sync after    the time from the end of the fault, including up to 5 s until the next attempt to dial
  on the wire      the bytes between all regions, from the start of the fault until the links are in sync
  changed          the size of the edits, logouts and logins, times the regions that must receive them
  logout           the time until the receiver of the backlog refuses the old cookie
  failed requests  requests without status 200
  over 300 ms      slow requests of users in their own region. Trips are those of users who alternate between regions
  wrong            answers that broke a promise, and sessions that differed from the ledger afterwards

A run fails if a region differs from the ledger, or if a link does not get in sync. A failed request is only counted.`

const flags = {
  server: flag.oneOf('directory, or postgres for a private PostgreSQL (directory)', ['directory', 'postgres']),
  only: flag.someOf('some situations', 'situation', NAMES),
  minutes: flag.positive('repeat the situations for this long, and show whether memory grows (one pass)', undefined),
  sessions: flag.whole('sessions of 4.5 kB. A burst has as many edits', 2_000),
  rate: flag.positive('steady writes a second, in all regions together', 40),
  mbit: flag.positive('the bandwidth of each direction, in Mbit/s', 2),
  seconds: flag.positive('the duration of a fault', 30),
  patience: flag.positive('seconds for links to get in sync (30, plus twice the time of an initial sync)', undefined),
  shards: flag.whole('the number of shards (1 in a directory, 16 on PostgreSQL)', undefined),
  memory: flag.whole('the budget of each instance in MB. A small one keeps few commits for the links', 32),
  seed: SEED_FLAG,
}

const BASE_WAIT_MS = 30_000

/** Adds the defaults that depend on other flags. */
export const settingsOf = ({ only, seconds, patience, shards, ...rest }: OptionsOf<typeof flags>) => {
  const initialSyncMs = (rest.sessions * SESSION_BYTES) / bytesPerMsOf(rest.mbit)
  return {
    ...rest,
    names: only ?? NAMES,
    faultMs: 1_000 * seconds,
    maxWaitMs: patience === undefined ? BASE_WAIT_MS + 2 * initialSyncMs : 1_000 * patience,
    shards: shards ?? (rest.server === 'postgres' ? 16 : 1),
  }
}

/** No session expires during a run, and no read writes a renewal, so that the users' changes are the only ones. */
const SESSION = { idleTimeout: '7d', touchGranularity: '1d' } as const
/** The lines of the instances' output that are shown for one situation. */
const MAX_APP_LINES = 40
/** A trend needs a few samples in each of its quarters. */
const MIN_SAMPLES = 12

const MIDDLEWARE_LINE = /^app\.use\(express\.json\(\), session\((.*)\)\)$/m
const BOTH_MIDDLEWARES = `const [plain, following] = [false, true].map((follow) => session({ ...$1, follow }))
app.use(express.json(), (req, res, next) => (req.url.endsWith('?follow') ? following : plain)(req, res, next))`

/** Gives the requests with `?follow` the option of that name, so that travellers and other users share an app. */
const addFollow = (file: string): void => {
  const code = readFileSync(file, 'utf8')
  if (!MIDDLEWARE_LINE.test(code)) throw new Error(`examples/production/app.js has no line ${MIDDLEWARE_LINE}`)
  writeFileSync(file, code.replace(MIDDLEWARE_LINE, BOTH_MIDDLEWARES))
}

let appLineCount = 0

/** Progress goes to the error stream, so that the output is a table. */
const log = (text: string): void => console.error(`${new Date(performance.now()).toISOString().slice(11, 19)} ${text}`)

const logAppLine = (text: string): void => {
  if (++appLineCount <= MAX_APP_LINES) log(text)
  else if (appLineCount === MAX_APP_LINES + 1) log('further output of the instances is left out')
}

/** Measures between two situations, when no backlog is held, so that the samples can be compared. */
const sampleMemory = async (regions: Regions, trends: Trends): Promise<void> => {
  for (const region of ['eu', 'us'] as const) {
    const usage = await regions.instance(`${region}1`)?.call('measure')
    if (usage === undefined) continue
    trends.add(`heap MB of ${region}`, usage.heapBytes / MB)
    trends.add(`held MB of ${region}`, usage.memory.heldBytes / MB)
    trends.add(`rss MB of ${region}`, usage.rssBytes / MB)
    trends.add(`descriptors of ${region}`, usage.descriptors)
  }
}

const play = async (options: OptionsOf<typeof flags>): Promise<boolean> => {
  const settings = settingsOf(options)
  const { names, minutes, shards, memory } = settings
  log(`${JSON.stringify(settings)} on Node.js ${process.version}`)
  const app = installApp(scratchDirectory('links'), true)
  addFollow(app)
  const regions = new Regions({
    app,
    databaseUrl: settings.server === 'postgres' ? (await Service.start('postgres')).url : undefined,
    region: { shards, memory: memory * MB, session: SESSION, expectEmpty: true },
    hasBalancer: false,
    log: logAppLine,
    violated(text) {
      throw new Error(`The run cannot go on: ${text}`)
    },
  })
  await regions.open(['eu1', 'us1'])
  const run = new LinksRun(regions, settings, log)
  const trends = new Trends()
  const failures = new Set<string>()
  const end = performance.now() + (minutes ?? 0) * 60_000
  let played = 0
  console.log(HEADER)
  for (; minutes === undefined ? played < names.length : performance.now() < end; played++) {
    const name = names[played % names.length]!
    appLineCount = 0
    const outcome =
      name === TRAVEL
        ? await new Travel(settings, log).play(scratchDirectory('travel'))
        : await run.play(name, SITUATIONS[name]!)
    console.log(rowOf(outcome))
    if (!hasPassed(outcome)) failures.add(name)
    if (minutes !== undefined) await sampleMemory(regions, trends)
  }
  const differences = await run.audit('all')
  const verdict = differences === 0 ? 'equal the ledger' : `differ from the ledger ${differences} times`
  console.log(`\nAfter ${played} situations, the regions ${regions.names.join(', ')} ${verdict}.`)
  if (failures.size > 0) console.log(`Failed: ${[...failures].join(', ')}. The seed was ${settings.seed}.`)
  if (minutes !== undefined)
    console.log(`\n${played < MIN_SAMPLES ? `A trend of memory needs ${MIN_SAMPLES} situations.` : trends.table()}`)
  return failures.size + differences === 0
}

export const scenario: Scenario<typeof flags> = { about: ABOUT, flags, play }
