/** The command `npm run test:all`. */
import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { appendFileSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { PARTS } from './parts.js'
import { showReportsIn } from './reports.js'

const USAGE = `Runs every test, on new seeds. With INSTALL=1, it installs the services that it needs.

  npm run test:all                      all parts
  npm run test:all -- engines bugs      some of them
  npm run test:all -- random --seed 7   with the seed of an earlier run

${Object.entries(PARTS)
  .map(([name, { about }]) => `  ${name.padEnd(12)}${about}`)
  .join('\n')}
`

const OPTIONS = { seed: { type: 'string' }, table: { type: 'string' }, help: { type: 'boolean' } } as const

const readArguments = () => {
  const { values, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true })
  const { seed = `${randomInt(1, 1e9)}` } = values
  const unknown = positionals.find((name) => !Object.hasOwn(PARTS, name))
  if (unknown !== undefined) throw new Error(`There is no part ${JSON.stringify(unknown)}.`)
  if (!/^[1-9]\d{0,8}$/.test(seed)) throw new Error(`--seed is ${seed}; give a whole number from 1 to 999999999.`)
  return { ...values, seed, names: positionals.length > 0 ? positionals : Object.keys(PARTS) }
}

const testFiles = (): string[] =>
  ['packages', 'test'].flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).flatMap((path) =>
      path.endsWith('.test.ts') && !path.includes('node_modules') ? `${folder}/${path}` : [],
    ),
  )

/** Runs all commands, also after a failure. @returns the parts that failed */
const runParts = (names: readonly string[], seed: string, reports: string): string[] => {
  const env = { ...process.env, SOJOURN_TESTS: 'all', SOJOURN_SEED: seed, TEST_REPORTS: reports }
  const passes = (command: string): boolean => {
    console.log(`\n$ ${command.replaceAll('$SOJOURN_SEED', seed)}`)
    return spawnSync(command, { shell: true, stdio: 'inherit', env }).status === 0
  }
  return names.filter((name) => {
    const { needs = [], runsIf, commands } = PARTS[name]!
    const started = performance.now()
    const checks = needs.map((service) => `test/services/${service}.sh check`)
    const hasFailed = [...checks, ...commands].map(passes).includes(false)
    const isSkipped = runsIf !== undefined && spawnSync(runsIf, { shell: true }).status !== 0
    const seconds = Math.round((performance.now() - started) / 1_000)
    appendFileSync(
      join(reports, 'steps.tsv'),
      `${name}\t${hasFailed ? 'FAILED' : isSkipped ? 'SKIPPED' : 'passed'}\t${seconds}\n`,
    )
    return hasFailed
  })
}

const main = ({ names, seed, table, help }: ReturnType<typeof readArguments>): number => {
  // `.ci/run` has its own steps, and asks for the table alone.
  if (help || table) {
    console.log(table ? showReportsIn(table, testFiles()) : USAGE)
    return 0
  }
  const reports = mkdtempSync(join(tmpdir(), 'sojourn-reports-'))
  console.log(`seed ${seed}`)
  const failed = runParts(names, seed, reports)
  console.log(`\n${showReportsIn(reports)}\n`)
  rmSync(reports, { recursive: true })
  console.log(failed.length > 0 ? `Repeat: npm run test:all -- ${failed.join(' ')} --seed ${seed}` : `seed ${seed}`)
  return failed.length > 0 ? 1 : 0
}

let given: ReturnType<typeof readArguments>
try {
  given = readArguments()
} catch (error) {
  console.error(`${(error as Error).message}\n\n${USAGE}`)
  process.exit(2)
}
process.exitCode = main(given)
