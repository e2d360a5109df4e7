/** The command `npm run test:convergence`: runs the properties of convergence, and prints each one in words. */
import { randomInt } from 'node:crypto'
import { existsSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { createVitest, type TestCase } from 'vitest/node'

const DEFAULT_RUNS = 20
/** The histories on real regions if SOJOURN_RUNS is 1. */
const RUNS_PER_UNIT = 40
const BUGS = 'packages/sim/bugs/regions'

const HELP = `Checks that regions converge, with random cases. docs/guide/convergence.md explains the properties.

  npm run test:convergence -- [options]

  --seed N      repeat the cases of this seed (default: a new one)
  --runs N      the histories on real regions (${DEFAULT_RUNS}). The cases of the other properties grow in proportion
  --only GROUP  one group: merge, delivery, automerge, quorums, simulated or real
  --bug NAME    put a seeded bug of ${BUGS} into the product, to see a property fail
`

const ofCore = (...names: string[]) => names.map((name) => `packages/core/test/property/${name}.test.ts`)

const GROUPS = [
  { name: 'merge', title: 'The merge laws', files: ofCore('record-join') },
  { name: 'delivery', title: 'Delivery in any order', files: ofCore('delivery') },
  { name: 'automerge', title: 'Agreement with the Automerge library', files: ofCore('document-automerge', 'change') },
  { name: 'quorums', title: 'Quorums', files: ['test/convergence/quorums.ci.test.ts'] },
  { name: 'simulated', title: 'Simulated clusters', files: ['test/convergence/simulated-clusters.ci.test.ts'] },
  {
    name: 'real',
    title: 'Three regions with real LevelDB and WebSockets',
    files: ['test/convergence/real-regions.ci.test.ts'],
  },
]

const wholeNumber = (flag: string, text: string, min: number, max: number): number => {
  if (/^-?\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
  throw new Error(`--${flag} is "${text}". Give a whole number from ${min} to ${max}`)
}

const readArguments = () => {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    options: { seed: text, runs: text, only: text, bug: text, help: { type: 'boolean' } },
  })
  const groups = GROUPS.filter(({ name }) => name === (values.only ?? name))
  if (groups.length === 0) throw new Error(`--only: there is no group "${values.only}"`)
  if (values.bug !== undefined && !existsSync(`${BUGS}/${values.bug}.patch`))
    throw new Error(`--bug: ${BUGS} has no ${values.bug}.patch`)
  return {
    ...values,
    groups,
    seed: wholeNumber('seed', values.seed ?? String(randomInt(1e6)), -(2 ** 31), 2 ** 31 - 1),
    runs: wholeNumber('runs', values.runs ?? String(DEFAULT_RUNS), 1, 10_000),
  }
}

const run = async ({ groups, seed, runs, only, bug }: ReturnType<typeof readArguments>): Promise<boolean> => {
  const totals = { passed: 0, failed: 0 }
  const fail = (errors: readonly { message?: string }[]) => {
    totals.failed++
    for (const { message = '' } of errors) console.log(`\n${message.replace(/^/gm, '      ')}\n`)
  }
  const onTestCaseResult = (test: TestCase) => {
    const { state, errors = [] } = test.result()
    const { cases } = test.meta() as { cases?: number }
    // These files also have tests with fixed examples, which are not shown unless they fail.
    if (cases === undefined && state !== 'failed') return
    const words = test.name.replace(/\[\S+\] /g, '')
    console.log(
      `  ${state === 'passed' ? '✓' : '✗'} ${words} (${cases ?? 1} ${(cases ?? 1) === 1 ? 'case' : 'cases'}, seed ${seed})`,
    )
    if (state === 'passed') totals.passed++
    else fail(errors)
  }
  Object.assign(process.env, { SOJOURN_SEED: seed, SOJOURN_RUNS: runs / RUNS_PER_UNIT, SOJOURN_COUNT_CASES: 1 })
  // The users of the histories overwrite each other's values on purpose.
  const nodeOptions = [process.env.NODE_OPTIONS ?? '', '--no-warnings']
  if (bug !== undefined) {
    process.env.SOJOURN_SIM_MUTATION = bug
    nodeOptions.push(`--import=${pathToFileURL('packages/sim/dist/bugs/mutation-loader.js')}`)
  }
  process.env.NODE_OPTIONS = nodeOptions.join(' ')

  const vitest = await createVitest('test', {
    mode: 'built',
    watch: false,
    project: ['quick', 'ci'],
    reporters: [{ onTestCaseResult }],
  })
  await vitest.standalone()
  for (const { title, files } of groups) {
    console.log(`\n${title}`)
    const before = totals.passed + totals.failed
    const { testModules, unhandledErrors } = await vitest.runTestSpecifications(
      await vitest.globTestSpecifications(files),
    )
    const own = testModules.filter(({ moduleId }) => files.some((file) => moduleId.endsWith(file)))
    const errors = [...own.flatMap((module) => module.errors()), ...(unhandledErrors as Error[])]
    if (errors.length > 0) fail(errors)
    else if (totals.passed + totals.failed === before) fail([{ message: `${files.join(', ')}: no property has run` }])
  }
  await vitest.close()
  const flags = Object.entries({ seed, runs, only, bug }).flatMap(([flag, value]) =>
    value === undefined ? [] : `--${flag}=${value}`,
  )
  console.log(
    `\n${totals.passed} passed, ${totals.failed} failed, in ${Math.round(process.uptime())} s. To repeat these cases:`,
  )
  console.log(`  npm run test:convergence -- ${flags.join(' ')}`)
  return totals.failed === 0
}

const argumentsOrExit = () => {
  try {
    return readArguments()
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${HELP}`)
    return process.exit(2)
  }
}

const given = argumentsOrExit()
if (given.help) console.log(HELP)
else process.exitCode = (await run(given)) ? 0 : 1
