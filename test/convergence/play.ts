/** Sojourn's central promise as one property: after each step of a history, every region shows what the model predicts. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import type { Replica } from '@sojourn/replica'
import { type Cluster, minuteOf } from './cluster.js'
import { type History, type Step, USERS } from './histories.js'
import type { Prediction, SessionModel, Shop } from './model.js'
import { Shopper } from './shopper.js'
import { reached } from './situations.js'

/** The steps in which time passes after a history, until the last tombstone is gone. */
const LAST_MINUTES = [30, 30, 60, 80]

/** @param expectSilence checks that settled regions neither commit nor send anything */
export const play = async (
  cluster: Cluster,
  { names, granularity, steps }: History,
  expectSilence?: () => Promise<void>,
): Promise<void> => {
  const { regions, clock, links } = cluster
  const users = { Ada: new Shopper(cluster, granularity), Bob: new Shopper(cluster, granularity) }
  const previous = new Map<string, Prediction>()

  const compareWithModel = async () => {
    await cluster.settle()
    for (const user of USERS) for (const side of cluster.sides) users[user].replicate(side)
    for (const user of USERS)
      for (const session of users[user].sessions) {
        if (!session.isPredictable) continue
        for (const name of names) {
          const predicted = session.stateIn(name, clock.minute)
          const shown = await shownIn(regions[name], session)
          const expected = visiblePartOf(predicted)
          if (!isDeepStrictEqual(shown, expected))
            assert.fail(
              `${user}'s session at minute ${clock.minute}:\n  ${name} has    ${JSON.stringify(shown)}\n  expected  ${JSON.stringify(expected)}`,
            )
          countSituations(previous.get(name + session.handle), predicted)
          previous.set(name + session.handle, predicted)
        }
      }
  }

  const perform = (step: Step) => {
    const { action, at, peer } = step
    if (action === 'is partitioned') return cluster.cut(links.filter((link) => link.includes(at)))
    if (action === 'loses its link') return cluster.cut([[at, peer]])
    if (action === 'regains its link') return cluster.heal([[at, peer]])
    if (action === 'all links heal') return cluster.heal(links)
    if (action === 'restarts') return cluster.restart(at)
    if (action !== 'time passes') return users[step.user].call(step)
  }

  for (const user of USERS)
    await users[user].call({ action: 'starts a session', user, at: 'eu', level: 'all', touch: true, minutes: 0 })
  await compareWithModel()

  for (const step of steps) {
    await cluster.pass(step.action === 'time passes' ? step.minutes : 1)
    await perform(step)
    await compareWithModel()
  }

  await expectSilence?.()
  cluster.heal(links)
  await compareWithModel()
  await expectSilence?.()
  // This also compares the order of items, which the model leaves open.
  await regions.settled()

  for (const minutes of LAST_MINUTES) {
    await cluster.pass(minutes)
    await compareWithModel()
  }
  for (const { region, sessions, expired, tombstones } of regions.all.map((each) => each.status()))
    assert.equal(sessions + expired + tombstones, 0, `${region} has records after the last deadline`)
}

/** Reads a session with each id that it ever had. If none opens it, returns the reason. */
const shownIn = async (region: Replica, { handle, ids }: SessionModel) => {
  const opened = (await Promise.all(ids.map((id) => region.get<Shop>(id)))).filter((session) => session !== undefined)
  if (!opened[0]) {
    const { state, cause, endedAt } = await region.inspect(handle)
    return state === 'expired' ? { state, cause, expiresAt: minuteOf(endedAt!) } : { state }
  }
  const { data, device, lastUsedAt, expiresAt } = opened[0]
  return {
    data: { theme: data.theme, views: data.views, cart: data.cart.toSorted((a, b) => a - b) },
    device,
    lastUsedAt: minuteOf(lastUsedAt),
    expiresAt: minuteOf(expiresAt),
    ids: opened.map(({ id }) => id),
  }
}

const visiblePartOf = (predicted: Prediction) => {
  const { state } = predicted
  if (state === 'expired') return { state, cause: predicted.cause, expiresAt: predicted.expiresAt }
  if (state !== 'live') return { state }
  const { data, device, lastUsedAt, expiresAt, id } = predicted
  return { data, device, lastUsedAt, expiresAt, ids: [id] }
}

const countSituations = (before: Prediction | undefined, after: Prediction): void => {
  if (after.state === 'live' && after.hasConflict && !(before?.state === 'live' && before.hasConflict))
    reached('a conflict')
  if (before?.state === 'live' && after.state === 'expired') reached(`an ${after.cause} expiry`)
  if (before?.state === 'expired' && after.state === 'live') reached('a renewal that arrived after the expiry')
  if (before?.state === 'ended' && after.state === 'unknown') reached('a collected tombstone')
}
