/** The runner of the whole test suite: its summary, and its coverage of all test folders. */
import { describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { LONG_FILES } from '#support/schedule.js'
import { readSource, testFiles } from '#support/sources.js'
import { PARTS } from '../../../tools/suite/src/parts.js'
import { type FileReport, showReports, showSlowestFiles } from '../../../tools/suite/src/reports.js'

const file = (path: string, status: string, ...tests: string[]): FileReport => ({
  name: `${process.cwd()}/${path}`,
  status,
  assertionResults: tests.map((each, index) => ({ status: each, fullName: `case ${index}` })),
})

describe('[CI-1] the test runner', () => {
  it('a test run ends with a summary of passed and skipped tests, and counts a file that did not load as failed', () => {
    const files = [
      file('test/services/sinks/kafka.full.test.ts', 'passed', 'passed', 'skipped', 'skipped', 'skipped'),
      file('packages/core/test/unit/a.test.ts', 'failed', 'passed', 'failed'),
      file('packages/core/test/unit/b.test.ts', 'failed'),
    ]
    expect(
      showReports(
        files,
        [['install kafka', 'SKIPPED', '3']],
        ['packages/core/test/unit/a.test.ts', 'test/load/rot.full.test.ts'],
      ),
    ).toBe(`Skipped:
  test/services/sinks/kafka.full.test.ts
    case 1
    case 2
    and 1 more
  test/load/rot.full.test.ts: the whole file

tests           passed  failed  skipped
packages/core/       1       2        0
test/services/       1       0        3

step           result   seconds
install kafka  SKIPPED        3

2 passed, 2 failed, 3 skipped`)
  })

  it('a test run names its 20 slowest files, slowest first, and the time of all files', () => {
    const times = Array.from({ length: 25 }, (_, index) => [`${index}.test.ts`, 'ci', `${index}`] as const)
    const rows = showSlowestFiles(times).split('\n')
    expect(rows).toHaveLength(22)
    expect([rows[1], rows[20], rows[21]].map((row) => row!.split(/ {2,}/))).toEqual([
      ['24.test.ts', 'ci', '24'],
      ['5.test.ts', 'ci', '5'],
      ['all 25 files', '300'],
    ])
  })

  it('every file that is to start first exists', () => {
    expect(testFiles('.test.ts')).toEqual(expect.arrayContaining(LONG_FILES))
  })

  it('`.ci/run` runs the same tests as `npm run test:ci`', () => {
    const [, tests] = JSON.parse(readSource('package.json').text).scripts['test:ci'].split(' && ')
    expect(readSource('.ci/run').text).toContain(tests.replace('vitest', 'npx vitest'))
  })

  it('the nightly workflow has a job for each part', () => {
    const { jobs } = parse(readSource('.github/workflows/nightly.yml').text)
    expect(jobs.all.strategy.matrix.part).toEqual(Object.keys(PARTS))
  })

  it('`npm run test:all` runs every test file', () => {
    const filters = Object.values(PARTS).flatMap(({ commands }) => commands.join(' ').split(' '))
    const isRun = (path: string) => filters.some((filter) => filter.startsWith('test/') && path.includes(filter))
    expect(testFiles('.test.ts').filter((path) => !isRun(path))).toEqual([])
  })
})
