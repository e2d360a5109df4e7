/** Nest in the oldest major version that `sojourn/nest` supports, and on Fastify. test/middleware runs it on Express. */

import { describeProject } from '#support/adapters/project.js'
import { CI_APPS, nestPackages } from '#support/installs/frameworks.js'
import { EVERYTHING } from '#support/runs.js'

await describeProject('Nest 12 on Fastify', 'nest', CI_APPS.nest)

if (EVERYTHING) {
  await describeProject('Nest 10 on Express', 'nest', nestPackages('10.0.0', 'platform-express'))
  await describeProject('Nest 10 on Fastify', 'nest', nestPackages('10.0.0', 'platform-fastify'))
}
