/** Hono 4, and the example on the newest Hono. test/middleware runs the newest and the oldest. */

import { buildProject, describeProject } from '#support/adapters/project.js'
import { describeRestart, withCloseReport } from '#support/adapters/restart.js'
import { CI_APPS } from '#support/installs/frameworks.js'
import { EVERYTHING } from '#support/runs.js'

await describeProject('Hono 4', 'hono', CI_APPS.hono, { endings: {} })

if (EVERYTHING) {
  const shop = 'test/support/apps/hono-shop'
  describeRestart(shop, await buildProject(shop, { hono: '5.0.9', pg: '8.23.1' }, withCloseReport(shop)))
}
