/** The checks of mistaken calls. */
import { callbackify } from 'node:util'
import type { AnyData } from '@sojourn/core'
import { withCallChecks } from '@sojourn/core/internal'
import { expect, it, vi } from 'vitest'

const wrapped = (methods: AnyData): AnyData => withCallChecks(methods)

it('a refused call does nothing, and fails as its method does', async () => {
  const run = vi.fn()
  const sessions = wrapped({ count: run, status: run, sessions: run })
  await expect(sessions.count({ subject: 'ada' })).rejects.toMatchObject({ code: 'INVALID_OPTION' })
  for (const name of ['status', 'sessions']) expect(() => sessions[name]('us')).toThrow('takes no argument 1')
  expect(run).not.toHaveBeenCalled()
})

it('ids that look like handles cause lookups, whose failures do not fail the calls', async () => {
  const isLive = vi.fn(() => Promise.reject(new Error('unavailable')))
  const sessions = wrapped({ end: async () => false, isLive })
  const results = await Promise.all(Array.from({ length: 20 }, () => sessions.end('a'.repeat(32))))
  expect([new Set(results), isLive.mock.calls.length]).toEqual([new Set([false]), 20])
})

it("binding an app's wrapper of a method keeps that wrapper", async () => {
  const sessions = wrapped({ count: async () => 1 })
  expect(new Proxy(sessions.count, { apply: () => 2 }).bind(sessions)()).toBe(2)
  expect(callbackify(sessions.count).bind(sessions)(() => {})).toBeUndefined()
})
