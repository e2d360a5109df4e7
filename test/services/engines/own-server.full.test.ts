/** The engine contract suites, run against your database at SOJOURN_TEST_LOCATION. Leaves data named test_… behind. */
import { describe } from 'vitest'
import { describeContracts } from '#support/services/engine-contract.js'
// Internal module: selects the engine for a location.
import { databaseEngine } from '../../../packages/region/src/engines.js'

const location = process.env.SOJOURN_TEST_LOCATION ?? ''
const engine = await databaseEngine(location)

describe.runIf(location)('the database at SOJOURN_TEST_LOCATION', () => {
  describeContracts(
    () => engine!,
    () => location,
  )
})
