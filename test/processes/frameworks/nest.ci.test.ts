/** Nest in the oldest major version that `sojourn/nest` supports, and on Fastify. test/middleware runs it on Express. */

import { describeProject } from '#support/adapters/project.js'
import { EVERYTHING } from '#support/runs.js'

const nest = (version: string, platform: string) =>
  Object.fromEntries(['common', 'core', platform].map((name) => [`@nestjs/${name}`, version]))

await describeProject('Nest 12 on Fastify', 'nest', nest('12.6.3', 'platform-fastify'))

if (EVERYTHING) {
  await describeProject('Nest 10 on Express', 'nest', nest('10.0.0', 'platform-express'))
  await describeProject('Nest 10 on Fastify', 'nest', nest('10.0.0', 'platform-fastify'))
}
