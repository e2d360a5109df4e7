/** The bounds of the warnings about mistaken calls. */
import { callbackify } from 'node:util'
import type { AnyData } from '@sojourn/core'
import { expect, it, vi } from 'vitest'

/** Wraps the methods with a new copy of the module, which has not warned yet. */
const wrapped = async (methods: AnyData): Promise<AnyData> => {
  vi.resetModules()
  return (await import('../../src/api/call-mistakes.js')).withCallWarnings(methods)
}

it('[OPT-5] each method warns once', async () => {
  const sessions = await wrapped({ count() {}, status() {} })
  using warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  for (const name of ['count', 'status', 'count', 'status']) sessions[name]('us')
  expect(warn.mock.calls.map(([text]) => String(text).split('(')[0])).toEqual(['count', 'status'])
})

it('[OPT-5] ids that look like handles cause 16 lookups, whose failures do not fail the calls', async () => {
  const isLive = vi.fn(() => Promise.reject(new Error('unavailable')))
  const sessions = await wrapped({ end: async () => false, isLive })
  const results = await Promise.all(Array.from({ length: 20 }, () => sessions.end('a'.repeat(32))))
  expect([new Set(results), isLive.mock.calls.length]).toEqual([new Set([false]), 16])
})

it("[OPT-5] binding an app's wrapper of a method keeps that wrapper", async () => {
  const sessions = await wrapped({ count: async () => 1 })
  expect(new Proxy(sessions.count, { apply: () => 2 }).bind(sessions)()).toBe(2)
  expect(callbackify(sessions.count).bind(sessions)(() => {})).toBeUndefined()
})
