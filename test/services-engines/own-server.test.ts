/** The contracts of engines on a database of your own, which SOJOURN_TEST_LOCATION names. Leaves data named test_…. */
import { describe } from 'vitest'
// Internal module: the engine of a location.
import { databaseEngine } from '../../packages/region/src/engines.js'
import { describeContracts } from '../support/services/engine-contract.js'

const location = process.env.SOJOURN_TEST_LOCATION ?? ''
const engine = await databaseEngine(location)

describe.runIf(location)('[STORE-1] the database at SOJOURN_TEST_LOCATION', () => {
  describeContracts(
    () => engine!,
    () => location,
  )
})
