/** `npm run test:convergence`, as docs/guide/convergence.md shows it. */
import { SEEDED_BUGS } from '@sojourn/sim'
import { expect, it } from 'vitest'
import { snippetsOfPage } from '#support/pages/snippets.js'
import { run } from '#support/processes/program.js'
import { ROOT } from '#support/sources.js'

const convergence = (line: string) =>
  run(process.execPath, ['tools/suite/dist/convergence.js', ...line.split(' ')], { cwd: ROOT })

it('[CONV-5] the command prints each property with its cases and its seed', async () => {
  const { code, stdout } = await convergence('--seed 7 --runs 2')
  expect(stdout).toContain('✓ merging records is associative, commutative and idempotent (75 cases, seed 7)')
  expect(stdout).toContain('collect what has expired (2 cases, seed 7)')
  expect(stdout).toMatch(/ [1-9]\d* {2}a missed quorum/)
  expect(code).toBe(0)
})

it("[SIM-4] the model's histories find the page's seeded bug, and shrink it to the page's steps", async () => {
  const shown = snippetsOfPage('docs/guide/convergence.md').find(({ language }) => language === 'console')!.code
  const stepsIn = (text: string) => text.match(/^ +\d+\. .*/gm)
  const { code, stdout } = await convergence(/ -- (.*)/.exec(shown)![1]!)
  expect(stepsIn(stdout)).toEqual(stepsIn(shown))
  expect(code).toBe(1)
})

it.each(SEEDED_BUGS.filter(({ folder }) => folder === 'requests'))(
  '[SIM-4] the property of overlapping requests finds the bug $name',
  async ({ name }) => {
    const { code, stdout } = await convergence(`--only requests --seed 1 --bug ${name}`)
    expect([code, stdout]).toEqual([1, expect.stringContaining('no order gives')])
  },
)

it.each([
  ['--runs 0', 'Give a whole number from 1'],
  ['--seed abc', '--seed is "abc"'],
  ['--only all', 'there is no group "all"'],
  ['--bug typo', 'has no typo.patch'],
])('the command refuses %s with the reason', async (line, reason) => {
  expect(await convergence(line)).toMatchObject({ code: 2, stderr: expect.stringContaining(reason) })
})
