/**
 * The samples of the previous release's manual run on this one.
 *
 * That release's own tests run them, in a copy of its checkout in which the package `sojourn` and its command are ours.
 * Today's tests would not do, because their expectations follow today's pages.
 */
import { mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { JsonTestResults } from 'vitest/node'
import { BUILDING_MS, buildPreviousRelease, hasPreviousRelease } from '#support/processes/previous-release.js'
import { output, run } from '#support/processes/program.js'
import { ROOT } from '#support/sources.js'

/**
 * The samples that this release breaks on purpose: a part of the failing test's title, and the upgrade step in
 * CHANGELOG.md. Each of these must fail, so the list cannot hide a sample that works.
 */
const BROKEN_ON_PURPOSE: { readonly [title: string]: string } = {
  'with a server in each region, a session survives': 'If a server has no certificate, connect with ws://',
}

/**
 * The previous release's tests of its samples, by their paths in that release. Those that need Docker or a cluster of
 * databases are left out.
 */
const TESTS = [
  ...[
    'docs-snippets.ci',
    'docs-shell.ci',
    'first-shop.ci',
    'tour.ci',
    'regions.full',
    'production.full',
    'servers.full',
  ].map((name) => `test/processes/pages/${name}.test.ts`),
  'test/middleware/frameworks/examples-of-the-manual.test.ts',
  'test/middleware/saves/cart-recipe.ci.test.ts',
]

/** What that release's tests know of its internals, with today's names. The samples themselves stay as they are. */
const RENAMED: readonly (readonly [path: string, old: string, current: string])[] = [
  // An app has its region and its middleware from one package.
  [
    'test/support/regions/regions.ts',
    "'@sojourn/replica'",
    JSON.stringify(join(ROOT, 'packages/replica/dist/index.js')),
  ],
]

/** Copies a checkout, and replaces its package and its command with those of this one. */
const withThisRelease = async (checkout: string): Promise<string> => {
  const copy = await mkdtemp(`${checkout}-samples-`)
  onTestFinished(() => rm(copy, { recursive: true }), BUILDING_MS)
  await output('cp', ['-al', `${checkout}/.`, copy])
  // As in an app, a sample and our package must share one copy of these peer dependencies.
  for (const path of [
    'packages/sojourn',
    'node_modules/.bin/sojourn',
    'node_modules/@nestjs',
    'node_modules/@automerge',
    // The tests' DNS must know how to reach this release's keeper.
    'test/support/pages/host-names.mjs',
  ]) {
    await rm(join(copy, path), { recursive: true, force: true })
    await symlink(join(ROOT, path), join(copy, path))
  }
  for (const [path, old, current] of RENAMED) {
    const text = await readFile(join(copy, path), 'utf8')
    // The copy is a hard link, so writing to it would change the checkout.
    await rm(join(copy, path))
    await writeFile(join(copy, path), text.replaceAll(old, current))
  }
  return copy
}

it.skipIf(!(await hasPreviousRelease()))(
  "[UPGRADE-2] every sample of the previous release's guide that this release does not break still runs",
  async () => {
    const cwd = await withThisRelease(await buildPreviousRelease())
    // The demo is a part of that checkout, and no sample. The move from Redis counts in an undeclared field, which prints
    // a warning only if its two requests happen to overlap.
    const flags = [
      '--testNamePattern',
      '^(?!the demo |.*sessions from Redis keep working)',
      '--mode',
      'built',
      '--reporter',
      'json',
      '--outputFile',
      'results.json',
    ]
    await run(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', ...flags, ...TESTS], { cwd })
    const { testResults: files }: JsonTestResults = JSON.parse(await readFile(join(cwd, 'results.json'), 'utf8'))
    expect(
      files.map(({ message }) => message),
      'the errors outside of tests',
    ).toEqual(TESTS.map(() => ''))

    const results = files.flatMap(({ assertionResults }) => assertionResults)
    expect(results.filter(({ status }) => status === 'passed').length).toBeGreaterThan(50)
    const failed = results.filter(({ status }) => status === 'failed')
    const excused = Object.keys(BROKEN_ON_PURPOSE)
    const unexcused = failed.filter(({ fullName }) => !excused.some((title) => fullName.includes(title)))
    expect(unexcused.map(({ fullName, failureMessages }) => `${fullName}\n${failureMessages}`)).toEqual([])
    const stillWorking = excused.filter((title) => !failed.some(({ fullName }) => fullName.includes(title)))
    expect(stillWorking, 'remove these from BROKEN_ON_PURPOSE').toEqual([])
  },
  BUILDING_MS + 1_800_000,
)
