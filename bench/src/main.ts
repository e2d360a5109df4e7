/** The command `npm run bench`: runs suites, prints their tables or the headlines, and stores the results. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type Arguments, HELP, readArguments } from './arguments.js'
import { showHeadlines } from './headlines.js'
import { awaitIdle, BUSY_SHARE, commitOf, ROOT, thisMachine } from './machine.js'
import { pack } from './packed.js'
import { showOrigin, showResult, writePages } from './pages.js'
import type { Run } from './plan.js'
import { noisyRows, type Result, type SuiteName, savedFile, type Table, writeResults } from './results.js'
import { cluster } from './suites/cluster.js'
import { containers } from './suites/containers.js'
import { database } from './suites/database.js'
import { disk } from './suites/disk.js'
import { fleet } from './suites/fleet.js'
import { keys } from './suites/keys.js'
import { links } from './suites/links.js'
import { million } from './suites/million.js'
import { peers } from './suites/peers.js'
import { oneProcess } from './suites/process.js'
import { production } from './suites/production.js'
import { regions } from './suites/regions.js'
import { server } from './suites/server.js'
import { sizes } from './suites/sizes.js'
import { workers } from './suites/workers.js'
import { showBeside, showTargets } from './targets.js'

const SUITES: { readonly [name in SuiteName]: (run: Run) => Promise<Table> } = {
  cluster,
  process: oneProcess,
  sizes,
  workers,
  production,
  fleet,
  containers,
  server,
  database,
  keys,
  regions,
  links,
  million,
  disk,
  peers,
}

/** Ends a suite that hangs, so that the next ones still run. */
const SUITE_LIMIT_MS = 30 * 60_000

const say = (text: string): void => void process.stderr.write(`${Math.round(process.uptime())} s: ${text}\n`)
const print = (text: string): void => void process.stdout.write(`${text}\n\n`)
const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

let isInterrupted = false
const interrupted = new Promise<string>((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM'])
    process.on(signal, () => {
      isInterrupted = true
      resolve(`stopped by ${signal}`)
    })
})

const runSuite = async (
  suite: SuiteName,
  { suites, isHeadlines, isSaved, plan, beside, profiles, linkParts, parent, patienceMs }: Arguments,
): Promise<Result> => {
  const machine = thisMachine()
  const commits = { commit: commitOf(ROOT), besideCommit: beside && commitOf(beside) }
  const otherLoad = await awaitIdle(patienceMs)
  const start = performance.now()
  const directory = mkdtempSync(join(parent, 'sojourn-bench-'))
  const stops: (() => unknown)[] = [() => rmSync(directory, { recursive: true, force: true, maxRetries: 3 })]
  const notes = otherLoad > BUSY_SHARE ? ['Other programs were using the machine.'] : []
  const hasRedis = machine.redis !== undefined
  if (!hasRedis && suite !== 'database' && suite !== 'peers')
    notes.push('Redis was skipped: `redis-server` is not installed.')
  const run: Run = {
    plan,
    directory,
    hasRedis,
    isSaved,
    isHeadlines,
    beside,
    profiles: profiles && join(profiles, suite),
    linkParts,
    say: (text) => say(`${suite} (${suites.indexOf(suite) + 1} of ${suites.length}): ${text}`),
    note: (text) => void notes.push(text),
    defer: (stop) => void stops.push(stop),
  }
  try {
    const late = pause(SUITE_LIMIT_MS, `no result after ${SUITE_LIMIT_MS / 60_000} minutes`, { ref: false })
    const table = await Promise.race([SUITES[suite](run), late, interrupted])
    if (typeof table === 'string') throw new Error(table)
    const seconds = Math.round((performance.now() - start) / 1_000)
    return { suite, ...commits, date: new Date().toISOString(), seconds, machine, otherLoad, plan, notes, ...table }
  } finally {
    for (let stop = stops.pop(); stop; stop = stops.pop())
      await Promise.resolve()
        .then(stop)
        .catch((error: unknown) => run.say(messageOf(error)))
  }
}

const summaryOf = (results: readonly Result[], { isHeadlines, wantsTargets, json }: Arguments) => [
  ...(isHeadlines ? [showHeadlines(results), ...new Set(results.flatMap(({ notes }) => notes))] : []),
  wantsTargets && showTargets(results),
  showBeside(results),
  showOrigin(results),
  `Results: ${json}`,
  isHeadlines && 'For all figures, run `npm run bench -- --all`, or see `npm run bench -- --help`.',
]

/** @returns true if no suite failed */
const runSuites = async (given: Arguments): Promise<boolean> => {
  const results: Result[] = []
  const failures: string[] = []
  mkdirSync(dirname(given.json), { recursive: true })
  say('packing')
  for (const checkout of new Set([ROOT, given.beside ?? ROOT])) pack(checkout)
  for (const suite of given.suites) {
    try {
      const result = await runSuite(suite, given)
      results.push(result)
      if (!given.isHeadlines) print(showResult(result))
      writeResults(given.json, results)
      const noisy = noisyRows(result).join(', ')
      if (noisy) say(`${suite}: two copies of one contender differ by more than a tenth: ${noisy}`)
      if (given.isSaved) {
        if (noisy) throw new Error('it was too noisy to be saved. Run it again on a quiet machine')
        writeResults(savedFile(suite), result)
        writePages()
      }
      if (result.failures?.length) throw new Error(result.failures.join('\n'))
    } catch (error) {
      failures.push(`The suite ${suite} failed: ${messageOf(error)}`)
      say(failures.at(-1)!)
    }
    if (isInterrupted) break
  }
  const summary = results.length > 0 ? summaryOf(results, given) : []
  for (const text of [...summary, ...failures]) if (text) print(text)
  say('done')
  return failures.length === 0
}

const argumentsOrExit = (): Arguments => {
  try {
    return readArguments(process.argv.slice(2))
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n`)
    return process.exit(2)
  }
}

const given = argumentsOrExit()
if (given.wantsHelp) process.stdout.write(HELP)
else process.exitCode = (await runSuites(given)) ? 0 : 1
// A suite that failed may have left timers. Pipes must have taken the output first.
process.stdout.write('', () => process.exit())
