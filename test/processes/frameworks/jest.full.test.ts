/** A CommonJS app under the real Jest. */
import { expect, it } from 'vitest'
import { buildProject } from '#support/adapters/project.js'
import { run } from '#support/processes/program.js'

const project = await buildProject('test/support/apps/jest', { jest: '30.5.2', supertest: '^7.0.0', express: '5.3.0' })

it.skipIf(!project)(
  'Jest runs the tests of an app that uses Sojourn without extra configuration, and exits',
  async () => {
    const ran = await run('npm', ['test', '--', '--testTimeout=120000'], { cwd: project! })
    expect(ran).toMatchObject({ code: 0, stderr: expect.stringContaining('2 passed') })
  },
)
