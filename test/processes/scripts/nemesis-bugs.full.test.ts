/** Checks that CI's run of the nemesis detects each bug that is seeded for it, so that a clean run means something. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { SEEDED_BUGS } from '@sojourn/sim'
import { afterEach, expect, it } from 'vitest'
import { run } from '#support/processes/program.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { ROOT, readSource } from '#support/sources.js'

const MAIN = 'test/nemesis/dist/main.js'
const FLAGS_OF_CI = new RegExp(`${MAIN} (.+)`).exec(readSource('.ci/run').text)![1]!.split(' ')

afterEach(closeOpened)

it.each(SEEDED_BUGS.filter(({ folder }) => folder === 'nemesis'))(
  "[NEM-5] CI's run of the nemesis reports $breaks with the seeded bug $name",
  { timeout: 1_800_000 },
  async ({ name, breaks }) => {
    const args = [join(ROOT, MAIN), ...FLAGS_OF_CI, '--bug', name, '--dir', await temporary()]
    const { code, stdout, stderr } = await run(process.execPath, args)
    const [, home] = /^Logs, schedule and stores: (.+)$/m.exec(stdout) ?? expect.fail(stdout + stderr)
    expect(readFileSync(join(home!, 'violations.txt'), 'utf8')).toContain(`[${breaks}]`)
    expect(code).toBe(1)
  },
)
