/** The command `npm run test:convergence`: runs the properties of convergence, and prints each one in words. */
import { randomInt } from 'node:crypto'
import { existsSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { createVitest, type TestCase, type TestModule } from 'vitest/node'
import { DEFAULT_RUNS, GROUPS, RUNS_PER_UNIT, SITUATIONS } from './convergence-plan.js'

const BUGS = ['packages/sim/bugs/regions', 'packages/sim/bugs/requests']

const HELP = `Checks that regions converge, with random cases. docs/guide/convergence.md explains the properties.

  npm run test:convergence -- [options]

  --seed N      repeat the cases of this seed (default: a new one)
  --runs N      the histories on real regions (${DEFAULT_RUNS}). The cases of the other properties grow in proportion
  --only GROUP  one group: ${GROUPS.map(({ name }) => name).join(', ')}
  --bug NAME    put a seeded bug of ${BUGS.join(' or ')} into the product, to see a property fail
`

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
  if (values.bug !== undefined && !BUGS.some((folder) => existsSync(`${folder}/${values.bug}.patch`)))
    throw new Error(`--bug: ${BUGS.join(' or ')} has no ${values.bug}.patch`)
  return {
    ...values,
    groups,
    seed: wholeNumber('seed', values.seed ?? String(randomInt(1e6)), -(2 ** 31), 2 ** 31 - 1),
    runs: wholeNumber('runs', values.runs ?? String(DEFAULT_RUNS), 1, 10_000),
  }
}

/** Prints the results, and adds them up. */
class Report {
  passed = 0
  failed = 0
  readonly #seed: number
  readonly #reached = new Map(Object.keys(SITUATIONS).map((situation) => [situation, 0]))

  constructor(seed: number) {
    this.#seed = seed
  }

  fail(errors: readonly { message?: string }[]): void {
    this.failed++
    let shown = ''
    for (const { message = '' } of errors) {
      // A broken invariant fails both its case and its test.
      if (!shown.includes(message)) console.log(`\n${message.replace(/^/gm, '      ')}\n`)
      shown += message
    }
  }

  showFile(file: string, module: TestModule | undefined): void {
    const before = this.passed + this.failed
    for (const test of module?.children.allTests() ?? []) this.#showTest(test)
    if (module?.errors().length) this.fail(module.errors())
    if (this.passed + this.failed === before) this.fail([{ message: `${file}: no property has run` }])
  }

  #showTest(test: TestCase): void {
    const { state, errors = [] } = test.result()
    const meta = test.meta() as { cases?: number; situations?: Record<string, number> }
    // These files also have tests with fixed examples, which are not shown unless they fail.
    if (meta.cases === undefined && state !== 'failed') return
    const { cases = 1, situations = {} } = meta
    for (const [situation, count] of this.#reached) this.#reached.set(situation, count + (situations[situation] ?? 0))
    const words = test.name.replace(/\[\S+\] /g, '')
    console.log(
      `  ${state === 'passed' ? '✓' : '✗'} ${words} (${cases} ${cases === 1 ? 'case' : 'cases'}, seed ${this.#seed})`,
    )
    if (state === 'passed') this.passed++
    else this.fail(errors)
  }

  showSituations(groups: typeof GROUPS, areRequired: boolean): void {
    const counts = Object.entries(SITUATIONS)
      .map(([situation, group]) => ({ situation, group, count: this.#reached.get(situation)! }))
      .filter(({ group, count }) => count > 0 || groups.some(({ name }) => name === group))
    if (counts.length > 0) console.log('\nHow often the regions of the histories have reached')
    for (const { situation, count } of counts) console.log(`  ${String(count).padStart(6)}  ${situation}`)
    const missed = counts.filter(({ count }) => count === 0).map(({ situation }) => situation)
    if (areRequired && missed.length > 0)
      this.fail([{ message: `The histories are too weak. None has reached ${missed.join(', or ')}` }])
  }
}

/** Runs the files in parallel, and shows each group once all of its files have ended. */
const runGroups = async (groups: typeof GROUPS, report: Report): Promise<void> => {
  const unshown = new Set(groups)
  const ended: TestModule[] = []
  const moduleOf = (file: string) => ended.find(({ moduleId }) => moduleId.endsWith(file))
  const show = (group: (typeof groups)[number]) => {
    unshown.delete(group)
    console.log(`\n${group.title}`)
    for (const file of group.files) report.showFile(file, moduleOf(file))
  }
  const onTestModuleEnd = (module: TestModule) => {
    ended.push(module)
    for (const group of unshown) if (group.files.every(moduleOf)) show(group)
  }
  const vitest = await createVitest('test', {
    mode: 'built',
    watch: false,
    project: ['quick', 'ci'],
    reporters: [{ onTestModuleEnd }],
  })
  await vitest.standalone()
  const specifications = await vitest.globTestSpecifications(groups.flatMap(({ files }) => files))
  const { unhandledErrors } = await vitest.runTestSpecifications(specifications)
  await vitest.close()
  for (const group of unshown) show(group)
  if (unhandledErrors.length > 0) report.fail(unhandledErrors as Error[])
}

const run = async ({ groups, seed, runs, only, bug }: ReturnType<typeof readArguments>): Promise<boolean> => {
  Object.assign(process.env, { SOJOURN_SEED: seed, SOJOURN_RUNS: runs / RUNS_PER_UNIT, SOJOURN_COUNT_CASES: 1 })
  // The users of the histories overwrite each other's values on purpose.
  const nodeOptions = [process.env.NODE_OPTIONS ?? '', '--no-warnings']
  if (bug !== undefined) {
    process.env.SOJOURN_SIM_MUTATION = bug
    nodeOptions.push(`--import=${pathToFileURL('packages/sim/dist/bugs/mutation-loader.js')}`)
  }
  process.env.NODE_OPTIONS = nodeOptions.join(' ')

  const report = new Report(seed)
  await runGroups(groups, report)
  // After a failure, the counts would include the attempts to shrink it.
  if (report.failed === 0) report.showSituations(groups, runs >= DEFAULT_RUNS)
  const flags = Object.entries({ seed, runs, only, bug }).flatMap(([flag, value]) =>
    value === undefined ? [] : `--${flag}=${value}`,
  )
  console.log(
    `\n${report.passed} passed, ${report.failed} failed, in ${Math.round(process.uptime())} s. To repeat these cases:`,
  )
  console.log(`  npm run test:convergence -- ${flags.join(' ')}`)
  return report.failed === 0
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
