/**
 * Tells `npm run test:convergence` how many cases each property has tried, and which situations they have reached.
 * vitest.config.ts loads it for that command.
 */
import * as fc from 'fast-check'
import { TestRunner } from 'vitest'
import { installOnce } from '#support/failing-cases.js'
import { takeCounts } from './situations.js'

/** A case that hangs fails after this time, so that it is printed. Two of them fit into the timeout of a test. */
const MAX_CASE_MS = 130_000

installOnce('caseTimeout', fc.timeout(MAX_CASE_MS))

/** Adds the cases of a property to the running test, and reports a failure without its seed and path. */
const countCases: fc.Plugin<unknown> = () => ({
  onAllRunsComplete({ numRuns, failed, counterexample, numShrinks, errorInstance }) {
    const meta = TestRunner.getCurrentTest()!.meta as { cases?: number; situations?: object }
    meta.cases = (meta.cases ?? 0) + numRuns
    meta.situations = takeCounts()
    if (!failed) return
    const inputs = ((counterexample ?? []) as unknown[]).map((input) => fc.stringify(input)).join(', ')
    throw new Error(
      `Counterexample, shrunk ${numShrinks} times: ${inputs}\n${(errorInstance as Error | null)?.message}`,
    )
  },
})

installOnce('countCases', countCases)
fc.configureGlobal({ ...fc.readConfigureGlobal(), noDefaultPlugins: true })
