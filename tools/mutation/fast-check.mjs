/** Stands in for fast-check in the test files: `assert` collects its property instead of running it. */
import fc from 'fast-check'

export const collected = []

export default { ...fc, assert: (property, { numRuns = 100 } = {}) => void collected.push({ property, numRuns }) }
