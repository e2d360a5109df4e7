/** React Router in framework mode, from the first version with middleware. */

import { describeProject } from '#support/adapters/project.js'
import { CI_APPS, reactRouterPackages } from '#support/installs/frameworks.js'
import { EVERYTHING } from '#support/runs.js'

const FLAG_OF_7 = { 'react-router.config.js': 'export default { future: { v8_middleware: true } }' }
const endings = { 'thrown-redirect': 'saved', 'thrown-refusal': 'saved' } as const

await describeProject('React Router 8', 'react-router', CI_APPS['react-router'], { endings })

if (EVERYTHING) {
  await describeProject('React Router 7.9', 'react-router', reactRouterPackages('7.9.0'), { files: FLAG_OF_7 })
  await describeProject('React Router 7', 'react-router', reactRouterPackages('7.18.7'), { files: FLAG_OF_7, endings })
}
