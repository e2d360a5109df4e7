/**
 * Sojourn's central promise as one property. Two users shop in three real regions, through the public API, while regions
 * are partitioned and restarted, and hours pass. A model of each user says what the regions must show.
 */
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { runs } from '#support/runs.js'
import { until } from '#support/until.js'
import { NAMES, type Name, openThreeRegions, type ThreeRegions } from './three-regions.js'

const HOUR = 3_600_000

/** Ada's session outlasts every history. Bob's expires in its second hour. */
const TTL_HOURS = { Ada: 100, Bob: 1.5 }

const WEIGHTS = {
  'adds an item': 6,
  'counts a view': 4,
  'picks a theme': 4,
  reads: 6,
  'logs out': 1,
  'is partitioned': 3,
  'is healed': 2,
  restarts: 1,
  'an hour passes': 2,
}

interface Step {
  readonly action: keyof typeof WEIGHTS
  readonly at: Name
  readonly user: keyof typeof TTL_HOURS
  readonly level: 'local' | 'majority'
}

const inWords = ({ action, at, user, level }: Step): string => {
  if (action === 'an hour passes') return action
  if (action === 'is partitioned' || action === 'is healed' || action === 'restarts') return `${at} ${action}`
  return `${user} ${action} in ${at} (${level})`
}

const actions = Object.entries(WEIGHTS).flatMap(([action, weight]) => Array(weight).fill(action) as Step['action'][])
const steps = fc.record<Step>({
  action: fc.noShrink(fc.constantFrom(...actions)),
  at: fc.noShrink(fc.constantFrom(...NAMES)),
  user: fc.noShrink(fc.constantFrom('Ada', 'Bob')),
  level: fc.noShrink(fc.constantFrom('local', 'majority')),
})
const histories = fc.noBias(fc.array(steps, { maxLength: 40, size: 'max' })).map((history) => ({
  history,
  [fc.toStringMethod]: () => `${history.map((step, index) => `\n  ${index + 1}. ${inWords(step)}`).join('')}\n`,
}))

type Shop = { cart: number[]; views: number; theme?: number }

/** The model: what a user has done, and has been told. */
const logIn = async (cluster: ThreeRegions, hours: number) => {
  const options = { idleTimeout: hours * HOUR, write: 'all', timeout: '30s' } as const
  const { id } = await cluster.region('eu').create<Shop>({ cart: [], views: 0 }, options)
  return {
    id,
    hoursLeft: hours,
    views: 0,
    cart: [] as number[],
    /** The regions that have confirmed a logout, or have shown that the session is gone. */
    goneIn: new Set<Name>(),
    /** The writes that a majority has confirmed. */
    atMajority: { cart: [] as number[], isEnded: false },
  }
}

type User = Awaited<ReturnType<typeof logIn>>

const isOver = (user: User): boolean => user.goneIn.size > 0 || user.hoursLeft < 0

/** Makes a user's call, checks its outcome, and updates the model. */
const call = async (cluster: ThreeRegions, user: User, { action, at, level }: Step, value: number) => {
  const region = cluster.region(at)
  const isPossible = level === 'local' || cluster.hasMajority(at)
  const isQuorum = level === 'majority' && isPossible
  const timeout = isPossible ? '30s' : '10ms'
  const options = { write: level, timeout, touch: false } as const

  const checkFound = (isFound: boolean) => {
    if (isFound) expect(user.goneIn.has(at) || user.hoursLeft < 0, `${at} has revived a session`).toBe(false)
    else expect(isOver(user), `${at} has lost a session`).toBe(true)
    if (!isFound) user.goneIn.add(at)
    return isFound
  }
  /** A write that misses its quorum is stored, too. */
  const isStored = async (write: Promise<unknown>) => {
    const code = await write.then(
      () => 'confirmed',
      (error) => error.code,
    )
    if (code !== 'SESSION_NOT_FOUND') expect(code).toBe(isPossible ? 'confirmed' : 'QUORUM_UNMET')
    return checkFound(code !== 'SESSION_NOT_FOUND')
  }

  if (action === 'picks a theme') await isStored(region.update(user.id, { theme: value }, options))
  if (action === 'counts a view' && (await isStored(region.increment(user.id, '/views', 1, options)))) user.views++
  if (action === 'adds an item') {
    const adding = region.update<Shop>(user.id, ({ cart }) => void cart.push(value), { ...options, merge: ['/cart'] })
    if (!(await isStored(adding))) return
    user.cart.push(value)
    if (isQuorum) user.atMajority.cart.push(value)
  }
  if (action === 'logs out') {
    await region.end(user.id, { write: level, timeout }).catch((error) => {
      if (isPossible || error.code !== 'QUORUM_UNMET') throw error
    })
    user.goneIn.add(at)
    user.atMajority.isEnded ||= isQuorum
  }
  if (action === 'reads') {
    const reading = region.get<Shop>(user.id, { read: level, timeout })
    if (!isPossible) return expect(reading).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
    const session = await reading
    if (!checkFound(session !== undefined) || !isQuorum) return
    expect(user.atMajority.isEnded, 'a majority read has missed a logout').toBe(false)
    expect(session!.data.cart, 'a majority read has missed an item').toEqual(
      expect.arrayContaining(user.atMajority.cart),
    )
  }
}

const play = async ({ history }: { readonly history: readonly Step[] }) => {
  await using cluster = await openThreeRegions()
  const users = { Ada: await logIn(cluster, TTL_HOURS.Ada), Bob: await logIn(cluster, TTL_HOURS.Bob) }

  for (const [index, step] of history.entries()) {
    if (step.action === 'is partitioned') await cluster.partition(step.at)
    else if (step.action === 'is healed') await cluster.heal(step.at)
    else if (step.action === 'restarts') await cluster.restart(step.at)
    else if (step.action === 'an hour passes') {
      await cluster.skip(HOUR)
      for (const user of Object.values(users)) user.hoursLeft--
    } else await call(cluster, users[step.user], step, index)
  }

  // Convergence: all regions have the same sessions, with every write, and without the ended and expired ones.
  await cluster.heal(...NAMES)
  const difference = await cluster.difference()
  for (const [name, user] of Object.entries(users))
    for (const at of NAMES) {
      const data = (await cluster.region(at).get<Shop>(user.id))?.data
      const shown = data && { views: data.views, cart: data.cart.toSorted((a, b) => a - b) }
      expect(shown, `${name} in ${at}`).toEqual(isOver(user) ? undefined : { views: user.views, cart: user.cart })
    }
  expect(difference).toBeUndefined()

  // Garbage collection: a tombstone stays while its session could be live, and nothing stays after the last deadline.
  if (isOver(users.Ada))
    expect(cluster.region('eu').status().tombstones, "Ada's tombstone was collected too early").toBeGreaterThan(0)
  await cluster.skip(100 * 24 * HOUR)
  const recordsIn = (name: Name) => {
    const { sessions, expired, tombstones } = cluster.region(name).status()
    return sessions + expired + tombstones
  }
  await until(() => NAMES.every((name) => recordsIn(name) === 0), 'the garbage collection')
}

test(
  '[CONV-5] [QUO-3] [END-1] [EXP-4] after any partitions and restarts, all regions agree, keep every write, revive nothing, and collect what has expired',
  () => fc.assert(fc.asyncProperty(histories, play), { numRuns: runs(40) }),
  runs(40) * 120_000,
)
