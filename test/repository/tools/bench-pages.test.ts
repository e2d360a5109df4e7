/** The pages with figures, the targets, and the arguments of `npm run bench`. */
import { describe, expect, it } from 'vitest'
import { readSource } from '#support/sources.js'
import { readArguments } from '../../../bench/src/arguments.js'
import { showHeadlines } from '../../../bench/src/headlines.js'
import { fill, PAGES, showOrigin } from '../../../bench/src/pages.js'
import { BESIDE, CONTROL, noisyRows, type Result, SUITE_NAMES, savedResults } from '../../../bench/src/results.js'
import { showFigure, showTable } from '../../../bench/src/table.js'
import { judge, TARGETS } from '../../../bench/src/targets.js'

const results = savedResults()
const resultOf = (name: string): Result => results.find(({ suite }) => suite === name)!

describe('[BENCH-1] the benchmark pages', () => {
  it.each(PAGES)('the benchmark pages match bench/results (if not, run node bench/dist/readme.js): %s', (page) => {
    const { text } = readSource(page)
    expect(text).toContain('<!-- figures: ')
    expect(text).toBe(fill(text, results))
  })

  it('the benchmark page shows or describes every suite', () => {
    const { text } = readSource('bench/README.md')
    const isNamed = (suite: string) => text.includes(`<!-- figures: ${suite} -->`) || text.includes(`| \`${suite}\` |`)
    expect(SUITE_NAMES.filter((suite) => !isNamed(suite))).toEqual([])
  })

  it('each headline and each line of the sizing ends with a figure', () => {
    const shown = (name: string) => fill(`<!-- figures: ${name} -->\n<!-- /figures -->`, results)
    expect(showHeadlines(results) + shown('disk-sizing')).not.toContain('–')
    expect(shown('sizing')).not.toMatch(/– \|$/m)
  })

  it('each column of a benchmark table has one unit', () => {
    for (const table of results.flatMap((result) => showTable(result).split('\n\n'))) {
      const [header, , ...lines] = table.split('\n').map((line) => line.split('|').slice(2))
      for (const column of header!.keys()) {
        const units = lines.flatMap((cells) => /[\d.,]+ ?([^\s,]+)/.exec(cells[column]!)?.[1] ?? [])
        expect(new Set(units).size, table).toBeLessThanOrEqual(1)
      }
    }
  })

  it('the benchmark pages name the suites that were measured at another commit', () => {
    const first = results[0]!
    const origin = showOrigin([first, { ...first, suite: 'server', commit: 'abcdef1' }])
    expect(origin).toMatch(/figures are from commit .* Those of `server` are from commit abcdef1\.$/)
  })

  it('the benchmark pages show a loss as a ratio below one, and a missing figure as a dash', () => {
    const rows = [{ name: 'writes', unit: '/s', values: { theirs: 20_040, ours: 5_010 } }] as const
    expect(showTable({ columns: ['theirs', 'ours', 'skipped'], rows })).toMatch(
      /20,000\/s \| 5,000\/s \(0\.25×\) \| +– \|/,
    )
  })

  it('the benchmark pages mark a wait that was given up, and its target counts as missed', () => {
    const rows = [{ name: 'row', unit: 'ms', values: { theirs: 20, ours: 30 }, lowerBounds: ['ours'] }] as const
    expect(showTable({ columns: ['theirs', 'ours'], rows })).toMatch(/\| +20 ms \| > 30 ms \|/)
    const target = { suite: 'links', row: 'row', column: 'ours', max: 1_000, unit: 'ms' } as const
    expect(judge(target, { ...resultOf('links'), rows })).toMatchObject({ measured: '> 30 ms', outcome: 'missed' })
  })

  it('the benchmark pages show the ratio of two mean rates, and the lowest and highest ratio of a round', () => {
    const rounds = { theirs: [100, 200, 400, 100, 100], ours: [200, 380, 840, 900, 50] }
    const rows = [{ name: 'reads', unit: '/s', values: { theirs: 180, ours: 474 }, rounds }] as const
    expect(showTable({ columns: ['theirs', 'ours'], rows })).toContain('470/s (2.6×, 0.5–9)')
  })

  it('each ratio on the benchmark pages lies within its range', () => {
    const ratios = [
      ...results
        .map(showTable)
        .join()
        .matchAll(/\(([\d.]+)×, ([\d.]+)–([\d.]+)\)/g),
    ]
    const outside = ratios.filter(([, value, low, high]) => Number(value) < Number(low) || Number(value) > Number(high))
    expect(outside.map(([text]) => text)).toEqual([])
    expect(ratios.length).toBeGreaterThan(50)
  })

  it('a row is too noisy to be saved if its first column differs from its own copy by more than a tenth', () => {
    const rowWith = (copy: number) =>
      ({ name: `${copy}`, unit: '/s', values: { theirs: 100, [CONTROL]: copy } }) as const
    expect(noisyRows({ columns: ['theirs'], rows: [88, 92, 109, 112].map(rowWith) })).toEqual([
      '88 (0.88×)',
      '112 (1.12×)',
    ])
    expect(results.flatMap(noisyRows)).toEqual([])
  })

  it.each([
    [0, 'ms', '0 ms'],
    [0.0374, 'ms', '37 µs'],
    [161.7, 'ms', '160 ms'],
    [5_738, 'ms', '5.7 s'],
    [16_009, 'B', '16 kB'],
    [275e6, 'B', '280 MB'],
    [Number.NaN, 'B', '–'],
  ] as const)('the benchmark pages round a figure and scale its unit: %s %s is shown as %s', (value, unit, shown) =>
    expect(showFigure(value, unit)).toBe(shown),
  )
})

describe('[BENCH-1] the benchmark targets', () => {
  it('all benchmark targets refer to figures in the saved results', () => {
    const own = TARGETS.filter((target) => !('to' in target && target.to === BESIDE))
    expect(own.filter((target) => judge(target, resultOf(target.suite)).outcome === 'not measured')).toEqual([])
  })

  it.each([
    [{ minRatio: 1.5, to: 'theirs' }, 'reached'],
    [{ minRatio: 1.6, to: 'theirs' }, 'missed'],
    [{ minRatio: 1, to: 'skipped' }, 'not measured'],
    [{ maxRatio: 0.5, to: BESIDE }, 'reached'],
    [{ maxRatio: 0.4, to: BESIDE }, 'missed'],
    [{ max: 29, unit: 'ms' }, 'missed'],
  ] as const)(
    'a benchmark target counts as reached, missed or not measured according to its bounds: %j is %s',
    (bound, outcome) => {
      const rows = [{ name: 'row', unit: 'ms', values: { ours: 30, theirs: 20, [BESIDE]: 60 } }] as const
      const target = { suite: 'process', row: 'row', column: 'ours', ...bound } as const
      expect(judge(target, { ...resultOf('process'), rows }).outcome).toBe(outcome)
    },
  )
})

describe('the arguments of the benchmarks', () => {
  it('the benchmarks measure the headlines by default, and all suites and the targets on request', () => {
    const read = (...args: string[]) => readArguments(args)
    expect(read()).toMatchObject({
      isHeadlines: true,
      wantsTargets: false,
      suites: ['workers', 'regions', 'cluster', 'disk'],
    })
    expect(read('--all')).toMatchObject({
      isHeadlines: false,
      wantsTargets: false,
      suites: SUITE_NAMES.filter((suite) => suite !== 'peers'),
    })
    expect(read('--only', 'peers').suites).toEqual(['peers'])
    expect(read('--only', 'cluster', '--targets')).toMatchObject({ isHeadlines: false, wantsTargets: true })
  })

  it.each([
    ['--all --only links', 'Leave out --all or --only'],
    ['--only worker', 'The suites are cluster, process, sizes, workers'],
    ['--patience long', 'Give a number of seconds'],
    ['--rows cut,rain', 'there is no "rain"'],
    ['--sessions 10', 'Give a whole number from 500'],
    ['--save --rows cut', 'Leave out --rows and --sessions'],
    ['--beside docs', 'npm run build'],
  ])('the benchmarks refuse invalid arguments with the reason: %s', (line, reason) =>
    expect(() => readArguments(line.split(' '))).toThrow(reason),
  )
})
