/** How metrics and traces show the wait for a lock, in virtual time. */
import { tracingChannel } from 'node:diagnostics_channel'
import type { AnyData } from '@sojourn/core'
import { SessionMiddleware } from '@sojourn/middleware'
import { Registry } from 'prom-client'
import { registerMetrics } from 'sojourn/metrics'
import { expect, it, onTestFinished } from 'vitest'
import { VirtualProcesses } from '#support/simulation/virtual-processes.js'

it.each([
  { heldMs: 6_000, outcome: 'ok', seconds: 6 },
  { heldMs: 20_000, outcome: 'LOCK_TIMEOUT', seconds: 10 },
])('a wait for a lock is one operation with its whole duration: $outcome', async ({ heldMs, outcome, seconds }) => {
  const world = new VirtualProcesses('lock waits', {})
  onTestFinished(() => world.close())
  const { region, process } = await world.open('a')
  const { id } = await region.create({})
  const middleware = new SessionMiddleware({ sessions: region, clock: process.clock, lock: true, lockTimeout: '10s' })
  const open = async () => middleware.open({ method: 'GET', headers: { cookie: `__Host-sid=${id}` } })
  const holder = await open()

  const registry = new Registry()
  registerMetrics(region, registry)
  const spans: AnyData[] = []
  const { asyncEnd } = tracingChannel('sojourn')
  const record = (message: unknown) => spans.push(message as AnyData)
  asyncEnd.subscribe(record)
  onTestFinished(() => void asyncEnd.unsubscribe(record))
  await Promise.allSettled([open().then((waiter) => waiter.close()), world.after(heldMs).then(() => holder.close())])

  const others = spans.filter(({ operation }) => operation !== 'get' && operation !== 'touch')
  expect(others.map(({ operation, error }) => [operation, error?.code ?? 'ok'])).toEqual([['lock', outcome]])
  const text = await registry.getSingleMetricAsString('sojourn_request_seconds')
  const sample = (suffix: string) =>
    Number(new RegExp(`_${suffix}{operation="lock",level="none",outcome="${outcome}".* (.+)`).exec(text)?.[1])
  expect(sample('count')).toBe(1)
  expect(sample('sum')).toBeCloseTo(seconds, 0)
})
