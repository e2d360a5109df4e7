/** Plugins of fast-check that make a failing property print its case. vitest loads this file before every test file. */
import { performance } from 'node:perf_hooks'
import * as fc from 'fast-check'
import { watchInvariants } from '../../packages/core/src/base/errors/invariant.js'

type Outcome = fc.PreconditionFailure | fc.PropertyFailure | null

/** How long a property may shrink a failing case. Without a limit, the test could time out before it prints one. */
const MAX_SHRINK_MS = 30_000

/** A synchronous case stays synchronous, so that no other code runs within it. */
const mapOutcome = (outcome: Outcome | Promise<Outcome>, map: (outcome: Outcome) => Outcome) =>
  outcome instanceof Promise ? outcome.then(map) : map(outcome)

/** Ends a property with its smallest failing case so far, once this time has passed since the first one began. */
export const limitShrinking =
  (maxMs: number, now = () => performance.now()): fc.Plugin<unknown> =>
  () => {
    let stopsAt = Number.POSITIVE_INFINITY
    return {
      decorateRun: (run) => (value, context) => {
        const startedAt = now()
        if (startedAt >= stopsAt) return new fc.PreconditionFailure(/* interruptExecution */ true)
        return mapOutcome(run(value, context), (outcome) => {
          if (outcome && 'error' in outcome) stopsAt = Math.min(stopsAt, startedAt + maxMs)
          return outcome
        })
      },
    }
  }

/** Fails the case during which the product breaks an invariant, so that this case is shrunk and printed. */
const failAtViolation: fc.Plugin<unknown> = () => {
  let violation: Error | undefined
  const onViolation = (error: Error) => {
    violation ??= error
  }
  return {
    afterAll: watchInvariants({ onViolation, isThorough: false }),
    decorateRun: (run) => (value, context) => {
      violation = undefined
      return mapOutcome(run(value, context), (outcome) => outcome ?? (violation ? { error: violation } : null))
    },
  }
}

/** Installs a plugin for all properties, unless an earlier test file of this process has done so. */
export const installOnce = (name: string, plugin: fc.Plugin<unknown>): void => {
  const mark = Symbol.for(`sojourn.test.${name}`)
  if (mark in globalThis) return
  Object.assign(globalThis, { [mark]: true })
  fc.installGlobalPlugin(plugin)
}

installOnce('limitShrinking', limitShrinking(MAX_SHRINK_MS))
installOnce('failAtViolation', failAtViolation)
