/** A short run of `npm run nemesis -- soak --tables`, and its checker. `npm run test:all` has the full size. */
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { outputOf } from '#support/processes/child-output.js'
import { ROOT } from '#support/sources.js'
import { growthIn } from '../nemesis/src/soak/work/figures.js'

describe('a server that ages by work', () => {
  test.skipIf(process.platform !== 'linux')('levels off within 800 tables and 80 reconnections', async () => {
    const args = [join(ROOT, 'test/nemesis/dist/main.js'), 'soak', '--tables', '800']
    const child = spawn(process.execPath, args, { env: { ...BARE_ENV, TMPDIR: '/dev/shm' } })
    onTestFinished(() => void child.kill())
    const { code, stdout, stderr } = await outputOf(child).ended
    expect(code, stdout + stderr).toBe(0)
    expect(stdout).toMatch(/ 80 reconnections.*rows\/MANIFEST.*levelled off/s)
  })

  test.each([
    ['rows/MANIFEST-*, kB', 200],
    ['store/another.note, kB', 5],
    ['descriptors', 20],
    ['heap and buffers, MB', 2],
  ])('fails if "%s" grows by %i in each quarter, but not if it stops growing', (title, step) => {
    const periods = (...steps: number[]) => steps.map((count) => new Map([[title, count * step]]))
    expect(growthIn(periods(1, 2, 3, 4))).toEqual([expect.stringContaining(title)])
    expect(growthIn(periods(1, 4, 3, 4))).toEqual([])
  })
})
