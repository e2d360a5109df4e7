/** The command that replays a script of the demo page. */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ROOT } from '#support/sources.js'

const replay = (line: string, input = '') =>
  spawnSync(process.execPath, [join(ROOT, 'packages/sim/dist/shop/replay.js'), ...line.split(' ')], {
    input,
    encoding: 'utf8',
  })

describe('npm run replay', () => {
  it('`npm run replay` reads steps from standard input, and reports every write and every skipped click', () => {
    const { status, stdout } = replay('-', 'eu.tea, eu.login 200\r\nus.tea  ap.honey\n')
    expect(stdout).toMatch(/^skipped eu\.tea.*#2 us\.tea +Sojourn: kept +plain store: lost\n/s)
    expect(status).toBe(0)
  })

  it('`npm run replay` reports an overwritten delivery as lost, and does not fail for it', () => {
    const { status, stdout } = replay('eu.login 200 us.post ap.pickup')
    expect(stdout).toMatch(/^#2 us\.post +Sojourn: lost +plain store: lost\n#3 ap\.pickup +Sojourn: kept /m)
    expect(status).toBe(0)
  })

  it.each([
    ['eu.coffee', '"eu.coffee" is not a step'],
    ['eu-us.5000', 'from 20 to 400'],
    ['--seed tea', '--seed is "tea"'],
    ['--random 1000000', '--random is "1000000"'],
  ])('`npm run replay` refuses invalid arguments with exit code 2 and the reason: %s', (line, reason) => {
    expect(replay(line)).toMatchObject({ status: 2, stderr: expect.stringContaining(reason) })
  })
})
