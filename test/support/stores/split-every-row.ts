/**
 * Makes each directory that a test opens in its own process split all rows, because most tests have small sessions.
 * vitest loads this file before the tests of the project `full:split`.
 */
import { afterAll, beforeAll } from 'vitest'
import { Sweeper } from '../../../packages/store/src/bodies/sweeper.js'
import { SPLIT_LIMITS } from './split-limits.js'

const { open } = Sweeper

beforeAll(() => {
  Sweeper.open = (storage, options) => open(storage, { ...options, limits: { ...options.limits, ...SPLIT_LIMITS } })
})
afterAll(() => {
  Sweeper.open = open
})
