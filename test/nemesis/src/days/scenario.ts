/** The scenario of `npm run nemesis -- days`: takes the production app and its rival through the same bad days. */

import { randomBytes } from 'node:crypto'
import { mkdtempSync } from 'node:fs'
import { loadavg } from 'node:os'
import { dirname, join } from 'node:path'
import { installApp, ROOT } from '../app/instance.js'
import type { EndedRequest } from '../app/shop.js'
import { scratchDirectory } from '../cleanup.js'
import { startDatabase } from '../database.js'
import { inSeconds } from '../numbers.js'
import { pause } from '../pause.js'
import { flag, type Scenario } from '../scenario.js'
import { CancelledClicks } from './cancelled-clicks.js'
import { Customers } from './customers.js'
import { DATABASE_KINDS, type DayDatabase } from './database.js'
import { DAYS, SETUPS, type Setup } from './days.js'
import { Deployment } from './deployment.js'

const ABOUT = `Runs examples/production, and the same app with express-session, in two instances each, all on 127.0.0.1.
Sojourn runs in two set-ups at once: embedded in the instances, and in two servers.

  npm run nemesis -- days [day…] [flags]

${Object.entries(DAYS)
  .map(([name, { what }]) => `  ${name.padEnd(17)} ${what}`)
  .join('\n')}

Requests arrive at a fixed rate, however the apps answer. An app has recovered when no later request fails or takes
over a second. At the end, every session is read, to count lost changes and undone logouts.

Each day takes about a minute, most of it waiting.
A run fails if Sojourn loses a change or undoes a logout without a word, or does not recover.
On the day of overload, it also fails if a cancelled request overwrites a later one.`

const flags = {
  server: flag.oneOf(`${Object.keys(DATABASE_KINDS).join(', ')} (postgres)`, Object.keys(DATABASE_KINDS)),
  setup: flag.oneOf(`${SETUPS.join(' or ')} (both)`, SETUPS),
  jobs: flag.whole('days at once, each with its own database', 1),
  verbose: flag.switch("print the output of Sojourn's processes"),
}

const RATE = 4
/** Time for the instances to divide the shards. */
const SETTLE_MS = 10_000
/** The time between the starts of two jobs, because the start of a day takes most of its CPU time. */
const STAGGER_MS = 15_000
const AFTERMATH_MS = 15_000
/** An app has recovered once no later request fails, or takes this long. */
const SLOW_REQUEST_MS = 1_000

const summarize = (requests: readonly EndedRequest[], healedAt: number): string[] => {
  const failed = requests.filter(({ status }) => status !== 200)
  const statuses = [...new Set(failed.map(({ status }) => (typeof status === 'number' ? status : 'no response')))].join(
    ', ',
  )
  const bad = requests.filter(({ status, sentAt, endedAt }) => status !== 200 || endedAt - sentAt > SLOW_REQUEST_MS)
  return [
    `${failed.length} of ${requests.length}${statuses && ` (${statuses})`}`,
    inSeconds(Math.max(...requests.map(({ sentAt, endedAt }) => endedAt - sentAt))),
    inSeconds(Math.max(0, ...bad.map(({ endedAt }) => endedAt - healedAt))),
  ]
}

/** Matches a fault that an app has printed, or a server has logged. */
const FAULT_LINE = /SOJOURN_FAULT|"level":"(warn|error)".*"code":/

/** Returns false if a cancelled click has overwritten a later one, or if none has run, which would prove nothing. */
const judgeClicks = async (store: string, clicks: CancelledClicks): Promise<boolean> => {
  const { judged, overwritten } = await clicks.audit()
  console.error(`${store}: ${overwritten} of ${judged} cancelled clicks overwrote a later one`)
  return judged > 0 && overwritten === 0
}

/**
 * Prints a row for each app. Returns false if Sojourn has broken a promise.
 * @param stores the apps by the name of their store. The rival is the last
 */
const playDay = async (name: string, database: DayDatabase, stores: ReadonlyMap<string, Deployment>) => {
  const day = DAYS[name]!
  const apps = [...stores.values()]
  const crowds = apps.map((app) => new Customers(app))
  for (const [index, app] of apps.entries()) {
    await app.addServers()
    await app.add().then(() => app.ready())
    await crowds[index]!.logIn()
    await app.add().then(() => app.ready())
  }
  const impatient = [...stores]
    .filter(([store]) => day.hasCancelledClicks && store !== database.kind.rival)
    .map(([store, app]) => ({ store, clicks: new CancelledClicks(app) }))
  for (const { clicks } of impatient) await clicks.logIn()
  await day.prepare?.({ database, apps })
  await pause(SETTLE_MS)
  for (const app of apps) app.unhealthy.clear()
  const printedBefore = apps.map(({ printed }) => printed.length)
  const end = new AbortController()
  const shopping = Promise.all(crowds.map((crowd) => crowd.shop(day.rate ?? RATE, end.signal)))
  const clicking = Promise.all(impatient.map(({ clicks }) => clicks.play(end.signal)))
  let healedAt: number
  try {
    await pause(SLOW_REQUEST_MS)
    await day.play({ database, apps })
    healedAt = performance.now()
    await pause(AFTERMATH_MS)
  } finally {
    end.abort()
    await Promise.all([shopping, clicking])
  }
  const requests = await shopping
  const audits = await Promise.all(crowds.map((crowd) => crowd.audit()))
  const verdicts = [...stores].map(([store, { printed, unhealthy }], index) => {
    const { lost, undone, unreadable } = audits[index]!
    const isRival = store === database.kind.rival
    const faults = printed.slice(printedBefore[index]).filter((line) => FAULT_LINE.test(line))
    const damage = `${lost} / ${undone}${unreadable ? `, ${unreadable} unreadable` : ''}`
    const health = unhealthy.size ? `503 at ${unhealthy.size}` : '200'
    const cells = [name, store, ...summarize(requests[index]!, healedAt), health, damage]
    console.log(`| ${[...cells, isRival ? '' : faults.length, loadavg()[0]!.toFixed(1)].join(' | ')} |`)
    return isRival || (unreadable === 0 && (lost + undone === 0 || faults.some((line) => line.includes('has lost'))))
  })
  for (const { store, clicks } of impatient) verdicts.push(await judgeClicks(store, clicks))
  return verdicts.every(Boolean)
}

interface Run {
  readonly kind: DayDatabase['kind']
  readonly setups: readonly Setup[]
  /** The installed app. */
  readonly file: string
  readonly isVerbose: boolean
}

/** Starts a database and the apps, plays a day if it applies to them, and stops them. Returns false if it fails. */
const runDay = async (name: string, { kind, setups, file, isVerbose }: Run): Promise<boolean> => {
  const day = DAYS[name]!
  const affected = setups.filter((setup) => setup === (day.setup ?? setup))
  if (affected.length === 0 || (day.needs && !kind[day.needs])) return true
  const database = { kind, ...(await startDatabase(...kind.service)) }
  const env = { ...day.env, DATABASE_URL: database.url, SOJOURN_SECRET: randomBytes(32).toString('base64') }
  const stores = new Map<string, Deployment>()
  for (const setup of affected) {
    const url = new URL(database.url)
    url.searchParams.set('prefix', `${setup}_`)
    const DATABASE_URL = day.usesDirectory ? mkdtempSync(join(dirname(file), 'data-')) : url.href
    const app = new Deployment(file, { ...env, DATABASE_URL })
    app.usesServers = setup === 'servers'
    stores.set(`Sojourn, ${setup}`, app)
  }
  if (day.setup !== 'servers') stores.set(kind.rival, new Deployment(join(ROOT, 'test/nemesis/rival-app.mjs'), env))
  try {
    if (!(await playDay(name, database, stores))) throw new Error('Sojourn has broken a promise')
    return true
  } catch (error) {
    console.error(`${name}: ${error}`)
    return false
  } finally {
    for (const [store, app] of stores) {
      if (isVerbose && store !== kind.rival)
        console.error([`${name}, ${store}:`, ...app.printed.filter((line) => !/^\s/.test(line))].join('\n'))
      await app.close()
    }
    await database.close()
  }
}

export const scenario: Scenario<typeof flags> = {
  about: ABOUT,
  flags,
  cases: Object.keys(DAYS),
  async play({ server = 'postgres', setup, jobs, verbose }, { cases: names }) {
    const file = installApp(scratchDirectory('days'), false)
    const run = { kind: DATABASE_KINDS[server]!, setups: setup ? [setup] : SETUPS, file, isVerbose: verbose }
    let hasPassed = true
    console.log('| day | store | failed | longest wait | recovery | /health | lost / undone | faults printed | load |')
    console.log(`|${'---|'.repeat(9)}`)
    const work = async (_: unknown, job: number) => {
      await pause(job * STAGGER_MS)
      while (names.length > 0) if (!(await runDay(names.shift()!, run))) hasPassed = false
    }
    await Promise.all(Array.from({ length: Math.min(jobs, names.length) }, work))
    return hasPassed
  },
}
