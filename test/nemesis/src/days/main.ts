/** The command `npm run nemesis:days`: takes the app of docs/production.md and its rival through the same bad days. */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { pause } from '../pause.js'
import { installApp, ROOT } from '../soak/instance.js'
import { Customers, type TimedRequest } from './customers.js'
import { DATABASE_KINDS, type DayDatabase, startDatabase } from './database.js'
import { DAYS, type Day } from './days.js'
import { Deployment } from './deployment.js'

const USAGE = `Runs examples/production, and the same app with express-session, in two instances each, all on 127.0.0.1.

  npm run nemesis:days -- [--server ${Object.keys(DATABASE_KINDS).join('|')}] [--verbose] [day]…

${Object.entries(DAYS)
  .map(([name, { what }]) => `  ${name.padEnd(10)} ${what}`)
  .join('\n')}

Each day takes about a minute. Ends with 1 if Sojourn loses a change or undoes a logout without a word, or does not recover.
`

const RATE = 4
/** Time for the instances to divide the shards. */
const SETTLE_MS = 10_000
const AFTERMATH_MS = 15_000
/** An app has recovered once no later request fails, or takes this long. */
const SLOW_REQUEST_MS = 1_000

const seconds = (ms: number) => `${(ms / 1_000).toFixed(1)} s`

const summarize = (requests: readonly TimedRequest[], healedAt: number): string[] => {
  const failed = requests.filter(({ status }) => status !== 200)
  const statuses = [...new Set(failed.map(({ status }) => status || 'no response'))].join(', ')
  const bad = requests.filter(({ status, sentAt, endedAt }) => status !== 200 || endedAt - sentAt > SLOW_REQUEST_MS)
  return [
    `${failed.length} of ${requests.length}${statuses && ` (${statuses})`}`,
    seconds(Math.max(...requests.map(({ sentAt, endedAt }) => endedAt - sentAt))),
    seconds(Math.max(0, ...bad.map(({ endedAt }) => endedAt - healedAt))),
  ]
}

/** Prints a row for each app. Returns false if Sojourn has broken a promise. */
const playDay = async (name: string, day: Day, database: DayDatabase, apps: readonly Deployment[]) => {
  const crowds = apps.map((app) => new Customers(app))
  for (const [index, app] of apps.entries()) {
    await app.add().then(() => app.ready())
    await crowds[index]!.logIn()
    await app.add().then(() => app.ready())
  }
  await day.prepare?.({ database, apps })
  await pause(SETTLE_MS)
  for (const app of apps) app.unhealthy.clear()
  const printedBefore = apps[0]!.printed.length
  const end = new AbortController()
  const shopping = Promise.all(crowds.map((crowd) => crowd.shop(day.rate ?? RATE, end.signal)))
  let healedAt: number
  try {
    await pause(SLOW_REQUEST_MS)
    await day.play({ database, apps })
    healedAt = performance.now()
    await pause(AFTERMATH_MS)
  } finally {
    end.abort()
    await shopping
  }
  const audits = await Promise.all(crowds.map((crowd) => crowd.audit()))
  const faults = apps[0]!.printed.slice(printedBefore).filter((line) => line.includes('SOJOURN_FAULT'))
  for (const [index, { lost, undone, unreadable }] of audits.entries()) {
    const { size } = apps[index]!.unhealthy
    const damage = `${lost} / ${undone}${unreadable ? `, ${unreadable} unreadable` : ''}`
    const cells = [name, index ? database.kind.rival : 'Sojourn', ...summarize(crowds[index]!.requests, healedAt)]
    const more = [size ? `503 at ${size}` : '200', damage, index ? '' : faults.length, loadavg()[0]!.toFixed(1)]
    console.log(`| ${[...cells, ...more].join(' | ')} |`)
  }
  const { lost, undone, unreadable } = audits[0]!
  return unreadable === 0 && (lost + undone === 0 || faults.some((line) => line.includes('has lost')))
}

const main = async (): Promise<number> => {
  const flag = { type: 'boolean' } as const
  const options = { server: { type: 'string', default: 'postgres' }, verbose: flag, help: flag } as const
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  const names = positionals.length > 0 ? positionals : Object.keys(DAYS)
  const kind = DATABASE_KINDS[values.server]
  if (values.help || kind === undefined || names.some((name) => !Object.hasOwn(DAYS, name))) {
    console.log(USAGE)
    return values.help ? 0 : 2
  }
  const directory = mkdtempSync(join(tmpdir(), 'sojourn-days-'))
  const files = [installApp(directory, false), join(ROOT, 'test/nemesis/rival-app.mjs')]
  let [isInterrupted, exitCode] = [false, 0]
  process.once('SIGINT', () => (isInterrupted = true))
  console.log('| day | store | failed | longest wait | recovery | /health | lost / undone | faults printed | load |')
  console.log(`|${'---|'.repeat(9)}`)
  for (const name of names) {
    const day = DAYS[name]!
    if (isInterrupted || (day.needs && !kind[day.needs])) continue
    const database = await startDatabase(kind)
    const env = { DATABASE_URL: database.url, SOJOURN_SECRET: randomBytes(32).toString('base64') }
    const ownEnv = day.usesDirectory ? { ...env, DATABASE_URL: mkdtempSync(join(directory, 'data-')) } : env
    const apps = files.map((file, index) => new Deployment(file, index === 0 ? ownEnv : env))
    try {
      if (!(await playDay(name, day, database, apps))) throw new Error('Sojourn has broken a promise')
    } catch (error) {
      console.error(`${name}: ${error}`)
      exitCode = 1
    }
    if (values.verbose) console.error(apps[0]!.printed.filter((line) => !/^\s/.test(line)).join('\n'))
    await Promise.all(apps.map((app) => app.close()))
    await database[Symbol.asyncDispose]()
  }
  rmSync(directory, { recursive: true })
  return exitCode
}

process.exitCode = await main()
