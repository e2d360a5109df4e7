/**
 * Calls that overlap on one session, while another region keeps changing it. A read from a quorum may serve several
 * calls, but none that was made after the read began.
 */
import assert from 'node:assert/strict'
import type { AnyData } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { openQuorumApps } from '#support/simulation/quorum-apps.js'

/** us and ap are neighbours. So a write of us has its majority long before it arrives in eu, where the apps are. */
const SHORT_WIRE = { latencyMs: 1, jitterMs: 0, bytesPerMs: 100_000, loss: 0, duplication: 0 }

const SENDERS = ['owner', 'worker', 'client', 'second client'] as const

const steps = fc.record({
  afterMs: fc.constantFrom(0, 0, 10, 30, 60, 150),
  /** True if us first changes the price, and waits for a majority. */
  changesPrice: fc.boolean(),
  sender: fc.constantFrom(...SENDERS, 'client', 'worker'),
  call: fc.constantFrom('get', 'increment', 'function', 'function', 'function', 'idle function'),
})

type Step = typeof steps extends fc.Arbitrary<infer T> ? T : never

const play = async (transport: 'socket' | 'fetch', history: readonly Step[]) => {
  await using opened = await openQuorumApps('majority', transport)
  const { cluster, apps, us } = opened
  cluster.network.setWire('us-1', 'ap-1', SHORT_WIRE)
  cluster.network.setWire('ap-1', 'us-1', SHORT_WIRE)
  /** The confirmed price, and the number of changes that each sender has made so far. */
  const made = { price: 0, owner: 0, worker: 0, client: 0, 'second client': 0 }
  const { id } = await apps.owner.create(made, { write: 'all' })
  const faults: string[] = []

  /** Returns the data on which a call was decided. */
  const perform = async ({ sender, call }: Step): Promise<AnyData> => {
    if (call === 'get') return (await apps[sender].get(id))!.data
    if (call !== 'idle function') made[sender]++
    if (call === 'increment') {
      const { data } = await apps[sender].increment(id, `/${sender}`)
      return { ...data, [sender]: (data[sender] as number) - 1 }
    }
    let seen: AnyData = {}
    await apps[sender].update(id, (data: AnyData) => {
      seen = { ...data }
      if (call === 'function') data[sender]++
    })
    return seen
  }

  const check = async (step: Step, number: number) => {
    const { sender, call } = step
    const { price, [sender]: ownChanges } = made
    const seen = await perform(step)
    const name = `step ${number}, the ${call} of the ${sender},`
    if (seen.price < price) faults.push(`${name} saw the price ${seen.price}, although ${price} was confirmed`)
    // A read that waits may also show later writes.
    const isInOrder = call === 'get' ? seen[sender] >= ownChanges : seen[sender] === ownChanges
    // The requests of a fetch client can overtake each other.
    const hasOrder = transport === 'socket' || !sender.endsWith('client')
    if (hasOrder && !isInOrder)
      faults.push(`${name} saw ${seen[sender]} of its sender's changes, and not ${ownChanges}`)
  }

  const answers: Promise<unknown>[] = []
  for (const [index, step] of history.entries()) {
    await cluster.after(step.afterMs)
    if (step.changesPrice) {
      await us.update(id, { price: made.price + 1 })
      made.price++
    }
    answers.push(check(step, index + 1).catch((error: Error) => faults.push(`step ${index + 1}: ${error.message}`)))
  }
  await Promise.all(answers)
  assert.deepEqual(faults, [])
}

test('[NET-16] overlapping calls see every write that was confirmed before they were made, and keep the order of their sender', () =>
  fc.assert(
    fc.property(
      fc.constantFrom('socket', 'socket', 'fetch'),
      fc.noBias(fc.array(fc.noShrink(steps), { maxLength: 40, size: 'max' })),
      play,
    ),
    { numRuns: runs(24) },
  ))
