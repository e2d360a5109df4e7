/**
 * The command `npm run test:mutation`: counts the mutants that the convergence properties catch.
 *
 * Stryker writes all mutants into the sources, each behind a switch. Its own runner would repeat whole tests for each
 * mutant, so every survivor would take a minute. This one runs single cases that reach the mutant, the cheapest first,
 * and gives up after a second. So the score is a lower bound.
 */
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { Worker } from 'node:worker_threads'
import { Instrumenter } from '@stryker-mutator/instrumenter'
import { DEFAULT_RUNS, GROUPS, RUNS_PER_UNIT } from '../suite/dist/convergence-plan.js'
import { TARGETS } from './targets.mjs'

const SEED = 1
/** The cases of these files are too slow for the few mutants that only they could catch. */
const SLOW_FILES = /\/quorums\./
/** A mutant that takes this much more processor time than its budget hangs. */
const HANG_MS = 15_000
const MAX_HEAP_MB = 1_024
const CAUGHT_FILE = 'node_modules/.cache/caught-mutants.json'

const HELP = `npm run test:mutation -- [options]

  --file TEXT   only the files whose path contains this text
  --only GROUP  only the files whose first group of properties is this one
  --every N     only every Nth mutant, for an estimate (1)
  --seconds N   the processor time after which a mutant has survived (1)
  --survivors   skip the mutants that the previous run has caught`

/** For each mutated file, its groups, their test files, and the functions that are left out. */
const FILES = new Map(
  TARGETS.flatMap(({ groups, files }) => {
    const tests = GROUPS.flatMap((group) => (groups.includes(group.name) ? group.files : []))
    return Object.entries(files).map(([path, leftOut]) => [path, { groups, tests, leftOut }])
  }),
)

const refuse = (message) => {
  console.error(`${message}\n\n${HELP}`)
  process.exit(2)
}

const readArguments = () => {
  try {
    const options = {
      file: { type: 'string', default: '' },
      only: { type: 'string' },
      every: { type: 'string', default: '1' },
      seconds: { type: 'string', default: '1' },
      survivors: { type: 'boolean' },
    }
    const { file, only, every, seconds, survivors } = parseArgs({ options }).values
    const judged = [...FILES.keys()].filter((path) => only === undefined || FILES.get(path).groups[0] === only)
    if (judged.length === 0)
      refuse(`--only is "${only}". Give the first group of an entry in tools/mutation/targets.mjs`)
    const paths = judged.filter((path) => path.includes(file))
    if (paths.length === 0) refuse(`--file is "${file}". Give a part of a path in tools/mutation/targets.mjs`)
    if (!/^[1-9]\d*$/.test(every)) refuse(`--every is "${every}". Give a whole number above 0`)
    if (!(seconds > 0)) refuse(`--seconds is "${seconds}". Give a number above 0`)
    return {
      paths,
      every: Number(every),
      budgetMs: seconds * 1_000,
      caught: new Set(survivors ? JSON.parse(readFileSync(CAUGHT_FILE, 'utf8')) : []),
    }
  } catch (error) {
    refuse(error.message)
  }
}

const instrument = (paths) => {
  const logger = { debug() {}, info() {}, warn: console.warn, isDebugEnabled: () => false }
  const leftOut = new Set(paths.flatMap((path) => FILES.get(path).leftOut))
  const shouldIgnore = ({ node: { id, key, params, init } }) => {
    const isFunction = (params ?? init?.params) !== undefined
    return isFunction && leftOut.has((id ?? key?.id ?? key)?.name) ? 'left out' : undefined
  }
  const files = paths.map((name) => ({ name, content: readFileSync(name, 'utf8'), mutate: true }))
  return new Instrumenter(logger).instrument(files, {
    plugins: null,
    excludedMutations: [],
    ignorers: [{ shouldIgnore }],
  })
}

const describe = ({ fileName, location: { start, end }, replacement }) => {
  const line = readFileSync(fileName, 'utf8').split('\n')[start.line]
  const original =
    end.line === start.line
      ? line.slice(start.column, end.column)
      : `${line.slice(start.column)} … (to line ${end.line + 1})`
  return `${fileName}:${start.line + 1}:${start.column + 1}  ${original}  →  ${replacement.replace(/\s+/g, ' ')}`
}

const reaches = ({ file, hits }, { id, fileName }) => hits[id] > 0 && FILES.get(fileName).tests.includes(file)

/** Orders the cases that reach a mutant. Each property gets equal time, and cases that have caught others come first. */
const candidatesFor = ({ id, fileName }, measured) => {
  const spentMs = {}
  const weightOf = ({ catches }) => (catches?.has(fileName) ? 8 : catches ? 2 : 1)
  return measured
    .filter((each) => reaches(each, { id, fileName }))
    .sort((a, b) => (weightOf(b) * b.hits[id]) / b.costMs - (weightOf(a) * a.hits[id]) / a.costMs)
    .map((each) => {
      spentMs[each.property] = (spentMs[each.property] ?? 0) + each.costMs / weightOf(each)
      return { number: each.number, hits: each.hits[id], turn: spentMs[each.property] }
    })
    .sort((a, b) => a.turn - b.turn)
}

const { paths, every, budgetMs, caught } = readArguments()
const { files: instrumented, mutants: all } = await instrument(paths)
const testFiles = [...new Set(paths.flatMap((path) => FILES.get(path).tests))].filter((file) => !SLOW_FILES.test(file))

const startWorker = () =>
  new Worker(new URL('worker.mjs', import.meta.url), {
    workerData: { testFiles, instrumented, seed: SEED, budgetMs },
    env: { SOJOURN_RUNS: String(DEFAULT_RUNS / RUNS_PER_UNIT) },
    execArgv: ['--no-warnings'],
    resourceLimits: { maxOldGenerationSizeMb: MAX_HEAP_MB },
  })

let worker = startWorker()

const ask = async (job, signal) => {
  worker.postMessage(job)
  return (await once(worker, 'message', { signal }))[0]
}

/** A mutant is also caught if it hangs, crashes or damages the thread, which is then replaced. */
const isCaught = async (mutant, measured) => {
  const started = process.cpuUsage()
  const hang = new AbortController()
  const watchdog = setInterval(() => process.cpuUsage(started).user / 1_000 > budgetMs + HANG_MS && hang.abort(), 1_000)
  const job = { id: mutant.id, candidates: candidatesFor(mutant, measured) }
  const { caughtBy, isDamaged } = await ask(job, hang.signal).catch(() => ({ isDamaged: true }))
  clearInterval(watchdog)
  const catcher = measured.find(({ number }) => number === caughtBy)
  if (catcher) catcher.catches = new Set(catcher.catches).add(mutant.fileName)
  if (!isDamaged) return caughtBy !== undefined
  console.log(`hung or crashed  ${describe(mutant)}`)
  await worker.terminate()
  worker = startWorker()
  return true
}

const { failure, measured, atLoad } = await ask({})
if (failure) throw new Error(failure)
const isReached = (mutant) => measured.some((each) => reaches(each, mutant))
// No switch can change code that runs only when its module is loaded.
const mutants = all
  .filter((mutant) => mutant.status !== 'Ignored' && (isReached(mutant) || !atLoad.includes(mutant.id)))
  .filter((_, index) => index % every === 0)
console.log(
  `Trying ${mutants.length} of Stryker's ${all.length} mutants with ${measured.length} cases of seed ${SEED}\n`,
)

for (const mutant of mutants) {
  const name = describe(mutant)
  if (caught.has(name) || (await isCaught(mutant, measured))) caught.add(name)
  else console.log(`${isReached(mutant) ? 'survived' : 'not reached'}  ${name}`)
  writeFileSync(CAUGHT_FILE, JSON.stringify([...caught]))
}
await worker.terminate()

const scoreOf = (some) => {
  const count = some.filter((mutant) => caught.has(describe(mutant))).length
  return { mutants: some.length, caught: count, percent: Math.floor((100 * count) / some.length) }
}
const rows = paths.map((path) => [path, scoreOf(mutants.filter(({ fileName }) => fileName === path))])
console.table({ ...Object.fromEntries(rows), total: scoreOf(mutants) })
