/** The rules that keep `npm test` from failing by chance, and the tests easy to find. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { openReplica } from '@sojourn/replica'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { filesBelow, ROOT, readSource, resolveImport, type Source, sourceFiles, testFiles } from '#support/sources.js'
import { until } from '#support/until.js'

const tests = testFiles('.test.ts').map(readSource)
const quickTests = tests.filter(({ path }) => !/\.(ci|full)\.test\.ts$/.test(path))

/** The files of `test/support` that a file imports itself. */
const supportOf = (source: Source): string[] =>
  source.imports
    .map((name) =>
      name.startsWith('.') ? resolveImport(source, name) : name.replace(/^#support(.*)\.js$/, 'test/support$1.ts'),
    )
    .filter((path) => path.startsWith('test/support/') && path.endsWith('.ts'))

const pathsOf = (sources: Iterable<Source>, pattern: RegExp): string[] =>
  [...sources].filter(({ code }) => pattern.test(code)).map(({ path }) => path)

describe('[CI-2] the tests', () => {
  it('no test of `npm test` measures time or memory, itself or through shared code', () => {
    const reached = new Map(quickTests.map((source) => [source.path, source]))
    // A map's iterator also visits the entries that are added on the way.
    for (const source of reached.values())
      for (const path of supportOf(source)) if (!reached.has(path)) reached.set(path, readSource(path))
    // `until` reads the clock only to end a test that hangs.
    reached.delete('test/support/until.ts')
    // This one reads it only to stop shrinking a property that has failed.
    reached.delete('test/support/failing-cases.ts')
    const measuring = /(cpuUsage|memoryUsage|hrtime|performance\.now)\(|Date\.now\(\) - [a-z]|--expose[-]gc/
    expect(pathsOf(reached.values(), measuring), 'count the work instead, or name the test NAME.ci.test.ts').toEqual([])
  })

  it('a quick test that sets a long timer fails at once, and is told what to do', () => {
    expect(() => setTimeout(() => {}, 2_000)).toThrow(/2000 ms.*virtual time.*\.ci\.test\.ts/)
  })

  it('a session expires in a quick test, although the sweep sleeps for more than a second', async () => {
    await using replica = await openReplica({ region: 'eu', location: ':memory:' })
    await replica.create({}, { maxLifetime: '1200ms' })
    await until(() => replica.status().expired === 1, 'the sweep, whose timer patient-timers.ts must leave alone')
    expect(await replica.count()).toBe(0)
  })

  it('fast-check has the seed of the run, also in a file that does not ask for it', () => {
    const { SOJOURN_SEED } = process.env
    expect(fc.readConfigureGlobal().seed === undefined).toBe(SOJOURN_SEED === 'random')
  })

  it('no test forgets to await a property, which would pass whatever it finds', () => {
    expect(pathsOf(testFiles().map(readSource), /(?<!=>)\n *fc\.assert\(/)).toEqual([])
  })

  it('the name of every test file says its tier', () => {
    const misnamed = testFiles()
      .filter((path) => !/\/[\w-]+(\.ci|\.full)?\.test\.ts$/.test(path))
      .filter((path) => /\.(test|spec)\b/.test(path))
    expect(misnamed, 'name it NAME.test.ts, NAME.ci.test.ts or NAME.full.test.ts').toEqual([])
  })

  it('no test is run again after a failure', () => {
    expect(
      pathsOf([...tests, readSource('vitest.config.ts')], /\bretry: *\d/),
      'remove the cause of the failure',
    ).toEqual([])
  })

  it('tests import their shared code as #support', () => {
    const relativeImports = tests.flatMap(({ path, imports }) =>
      imports.filter((name) => /^\.\..*\/support\//.test(name)).map((name) => `${path}: ${name}`),
    )
    expect(relativeImports, 'import it as #support/…').toEqual([])
  })

  it('every test file that a page, a comment or vitest.config.ts names exists', () => {
    const pages = ['README.md', 'CONTRIBUTING.md', 'SPEC.md', ...filesBelow('docs', '.md')]
    const stale = [...pages, ...filesBelow('packages', '.md'), ...sourceFiles(), 'vitest.config.ts'].flatMap((path) =>
      [...readSource(path).text.matchAll(/(?<![\w/])(?:packages|test)\/[\w/-]+(?:\.ci|\.full)?\.test\.ts/g)]
        .filter(([named]) => !existsSync(join(ROOT, named)))
        .map(([named]) => `${path}: ${named}`),
    )
    expect(stale).toEqual([])
  })
})
