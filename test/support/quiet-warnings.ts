/**
 * Keeps provoked warnings out of the output of `npm test`, which loads this file before each test file. They are printed
 * only if their test fails. Any other warning is printed at once, under the name of its test. Listeners still get all.
 */
import { beforeAll, beforeEach, expect } from 'vitest'
import { isProvoked } from './provoked-warnings.js'

let withheld: string[] = []

const report = ({ code = '', name, message, stack }: Error & { readonly code?: string }): void => {
  if (isProvoked(code, expect.getState().testPath ?? '')) withheld.push(`[${code}] ${name}: ${message}`)
  else console.warn(`[${code}] ${stack}`)
}

beforeAll(() => {
  // Node.js prints warnings in this listener, which is absent with `--no-warnings`.
  const printer = process.listeners('warning').find(({ name }) => name === 'onWarning')
  if (!printer) return undefined
  process.off('warning', printer).on('warning', report)
  return () => void process.off('warning', report).on('warning', printer)
})

beforeEach(({ onTestFailed }) => {
  withheld = []
  onTestFailed(() => {
    for (const line of withheld) console.warn(line)
  })
})
