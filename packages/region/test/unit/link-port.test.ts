/** Tests in virtual time when a process binds a link port that another process has had. */
import { hostname } from 'node:os'
import { type Clock, deferred, type Member } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { WorldTime } from '../../../sim/src/machine/time.js'
import { LinkPort } from '../../src/links/link-port.js'
import type { RegionSettings } from '../../src/options.js'
import type { Processes } from '../../src/shards/processes.js'

const ADDRESS = { host: '127.0.0.1', port: 1 }
const OFFER = { linkPort: ADDRESS.port, machine: hostname(), offeredHost: ADDRESS.host }

/** Starts processes that wait for one port, which is in use until the test frees it. */
const waitForPort = async (...names: string[]) => {
  const time = new WorldTime()
  const clock = { monotonic: () => time.now, after: (ms: number, run: () => void) => time.schedule(ms, run) } as Clock
  const machine = { holder: 'previous' as string | undefined, attempts: 0 }
  const ports = names.map((name) => {
    const listen = async () => {
      machine.attempts++
      if (machine.holder) throw new Error('in use', { cause: { code: 'EADDRINUSE' } })
      machine.holder = name
      return { address: ADDRESS, close: async () => {} }
    }
    const settings = { clock, links: { listen: ADDRESS, transport: { listen } } } as unknown as RegionSettings
    return new LinkPort(settings, () => expect.unreachable(), expect.unreachable as () => never)
  })
  for (const port of ports) await port.listen()
  return { time, machine, ports }
}

it('a process that has accepted an offer binds the port before the others that wait for it', async () => {
  const { time, machine, ports } = await waitForPort('standby', 'owner')
  expect(ports[1]!.answer(OFFER)).toBe('wanted')
  await time.advance(50)
  machine.holder = undefined
  await time.advance(1_000)
  expect(machine.holder).toBe('owner')
})

it('a process returns to its usual pace if the offered port stays in use', async () => {
  const { time, machine, ports } = await waitForPort('owner')
  ports[0]!.answer(OFFER)
  await time.advance(2_000)
  machine.attempts = 0
  await time.advance(2_000)
  expect(machine.attempts).toBe(10)
})

it('a process that is leaving binds a free port only once it has no replacement', async () => {
  const { time, machine, ports } = await waitForPort('draining')
  ports[0]!.isLeaving = true
  machine.holder = undefined
  await time.advance(2_000)
  expect(machine.holder).toBeUndefined()
  ports[0]!.isLeaving = false
  await time.advance(1_000)
  expect(machine.holder).toBe('draining')
})

it.each(['declines', 'fails', 'hangs'])('links to an owner wait only briefly if it %s at an offer', async (outcome) => {
  const { time, machine, ports } = await waitForPort('holder')
  const port = ports[0]!
  machine.holder = undefined
  await time.advance(1_000)
  const answer = deferred<boolean>()
  const offer = () => port.offerTo({ id: 'owner' } as Member, { askOnce: () => answer.promise } as unknown as Processes)
  offer()
  expect([port.mayRelayTo('owner'), port.mayRelayTo('other')]).toEqual([false, true])
  if (outcome === 'declines') answer.resolve(false)
  if (outcome === 'fails') answer.reject(new Error('no connection'))
  await time.advance(outcome === 'hangs' ? 2_000 : 10)
  offer()
  expect(port.mayRelayTo('owner')).toBe(true)
})
