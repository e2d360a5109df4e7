/** The real Node.js for Windows, under Wine. */
import { join } from 'node:path'
import { afterEach, describe, expect, it } from 'vitest'
import { expectReadmeApp } from '#support/pages/readme-app.js'
import { has, output } from '#support/processes/program.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { ROOT } from '#support/sources.js'

const SCRIPT = join(ROOT, 'test/services/windows.sh')
const hasWine = await has(SCRIPT, ['check'], 'the tests on Windows')

afterEach(closeOpened)

describe.skipIf(!hasWine)('Windows', () => {
  it(
    "on Windows, the README's app runs with two workers, the CLI commands and a second region",
    () => expectReadmeApp([SCRIPT, 'node']),
    900_000,
  )

  it('on Windows, a named pipe accepts only callers that have the passwords from its file', async () => {
    const printed = await output(SCRIPT, ['node', join(ROOT, 'test/support/processes/named-pipe.mjs')], {
      cwd: await temporary(),
    })
    expect(printed).toContain('passed')
  })

  it('on Windows, a directory has only one owner, even within a process', async () => {
    const program = `import('@sojourn/replica').then(async ({ openReplica }) => {
      const open = () => openReplica({ region: 'eu', location: process.argv[1] })
      const first = await open()
      console.log(await open().catch((error) => error.message))
      await first.close()
      await (await open()).close()
    })`
    const printed = await output(SCRIPT, ['node', '--eval', program, await temporary()], { cwd: ROOT })
    expect(printed).toMatch(/STORE_LOCKED: .* this process/)
  })
})
