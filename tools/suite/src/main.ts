/** The command `npm run test:all`. */

import { spawn, spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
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

/** The test files that CI must run. */
const ciFiles = (): string[] =>
  ['packages', 'test'].flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).flatMap((path) =>
      /(?<!\.full)\.test\.ts$/.test(path) && !path.includes('node_modules') ? `${folder}/${path}` : [],
    ),
  )

/** Runs all commands, also after a failure. @returns the parts that failed */
const runParts = async (names: readonly string[], seed: string, reports: string): Promise<string[]> => {
  const env = { ...process.env, SOJOURN_TESTS: 'all', SOJOURN_SEED: seed, TEST_REPORTS: reports }
  const failed: string[] = []
  const runPart = async (name: string): Promise<void> => {
    const { needs = [], runsIf, commands, isBeside } = PARTS[name]!
    const started = performance.now()
    for (const command of [...needs.map((service) => `test/services/${service}.sh check`), ...commands]) {
      const title = `\n$ ${command.replaceAll('$SOJOURN_SEED', seed)}`
      if (!isBeside) console.log(title)
      const child = spawn(command, { shell: true, stdio: ['ignore', isBeside ? 'pipe' : 'inherit', 'inherit'], env })
      const [[status], output] = await Promise.all([once(child, 'close'), child.stdout && text(child.stdout)])
      if (isBeside) console.log(`${title}\n${output}`)
      if (status !== 0 && !failed.includes(name)) failed.push(name)
    }
    const isSkipped = runsIf !== undefined && spawnSync(runsIf, { shell: true }).status !== 0
    const result = failed.includes(name) ? 'FAILED' : isSkipped ? 'SKIPPED' : 'passed'
    appendFileSync(
      join(reports, 'steps.tsv'),
      `${name}\t${result}\t${Math.round((performance.now() - started) / 1_000)}\n`,
    )
  }
  const beside = names.filter((name) => PARTS[name]!.isBeside).map(runPart)
  for (const name of names) if (!PARTS[name]!.isBeside) await runPart(name)
  await Promise.all(beside)
  return failed
}

const main = async ({ names, seed, table, help }: ReturnType<typeof readArguments>): Promise<number> => {
  // `.ci/run` has its own steps, and asks for the table alone.
  if (help || table) {
    console.log(table ? showReportsIn(table, ciFiles()) : USAGE)
    return 0
  }
  const reports = mkdtempSync(join(tmpdir(), 'sojourn-reports-'))
  console.log(`seed ${seed}`)
  const failed = await runParts(names, seed, reports)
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
process.exitCode = await main(given)
