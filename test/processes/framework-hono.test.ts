/** The newest Hono, which needs a newer Node.js. test/frameworks runs Hono 4. */
import { describeProject, NODE_24 } from '../support/adapters/project.js'

await describeProject('Hono 5', 'hono', { hono: '5.0.3', ...NODE_24 })
