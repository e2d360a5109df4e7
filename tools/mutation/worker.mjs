/** Tries mutants one after another in a warm thread. Stryker's code reads the active mutant from a global object. */
import { setImmediate as nextTick } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { loadCases } from './cases.mjs'

/** A mutant that runs this many times more often than the original code is in an endless loop. */
const LOOP_FACTOR = 1_000
/** A property contributes more cases than these only as far as a mutant would have time for them. */
const MIN_CASES = 24

const { testFiles, instrumented, seed, budgetMs } = workerData
const cases = await loadCases(testFiles, instrumented, seed)
const stryker = globalThis.__stryker__
// Stryker creates this only when a mutated line first runs.
stryker.mutantCoverage ??= { static: {}, perTest: {} }

let strayError
process.on('uncaughtException', (error) => {
  strayError = String(error)
})

const cpuMs = () => process.cpuUsage().user / 1_000

const runCase = async (number, settings) => {
  strayError = undefined
  Object.assign(stryker, { activeMutant: undefined, currentTestId: undefined, hitCount: 0 }, settings)
  // A generator that uses the product can fail, too.
  const error = await cases[number].run().catch(String)
  await nextTick()
  return error ?? strayError
}

/** Runs the first cases of each property without a mutant. Returns the cost of each, and how often it reaches each mutant's code. */
const measure = async () => {
  const measured = []
  let propertyStartedAt
  for (const [number, { file, property, index }] of cases.entries()) {
    const startedAt = cpuMs()
    if (index === 0) propertyStartedAt = startedAt
    if (index >= MIN_CASES && startedAt - propertyStartedAt > budgetMs / 2) continue
    const error = await runCase(number, { currentTestId: `case ${number}` })
    if (error) return { failure: `${property} fails without a mutant, in case ${index}: ${error}` }
    const costMs = cpuMs() - startedAt
    measured.push({ number, file, property, costMs, hits: stryker.mutantCoverage.perTest[`case ${number}`] ?? {} })
  }
  return { measured, atLoad: Object.keys(stryker.mutantCoverage.static) }
}

/** Returns the first of these cases that fails with the mutant, and passes without it. */
const findFailure = async ({ id, candidates }) => {
  const startedAt = cpuMs()
  for (const { number, hits } of candidates) {
    if (await runCase(number, { activeMutant: id, hitLimit: hits * LOOP_FACTOR }))
      return (await runCase(number)) ? { isDamaged: true } : { caughtBy: number }
    if (cpuMs() - startedAt > budgetMs) break
  }
  return {}
}

const answer = (job) => (job.id ? findFailure(job) : measure().catch((error) => ({ failure: error.stack })))

parentPort.on('message', async (job) => parentPort.postMessage(await answer(job)))
