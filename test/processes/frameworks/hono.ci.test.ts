/** The newest Hono, which needs a newer Node.js. test/frameworks runs Hono 4. */

import { buildProject, describeProject } from '#support/adapters/project.js'
import { describeRestart, withCloseReport } from '#support/adapters/restart.js'
import { EVERYTHING } from '#support/runs.js'

await describeProject('Hono 5', 'hono', { hono: '5.0.9' }, { endings: {} })

if (EVERYTHING) {
  const shop = 'test/frameworks/hono-shop'
  describeRestart(shop, await buildProject(shop, { hono: '5.0.9', pg: '8.23.1' }, withCloseReport(shop)))
}
