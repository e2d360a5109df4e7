/** Random histories: the calls of two users in two to five regions, and the faults between those calls. */
import type { Level } from '@sojourn/core/internal'
import * as fc from 'fast-check'

const NAMES = ['eu', 'us', 'ap', 'sa', 'af'] as const
export type Name = (typeof NAMES)[number]

export const USERS = ['Ada', 'Bob'] as const

/** The actions, with their weights. */
const CALLS = {
  'starts a session': 1,
  'picks a theme': 9,
  'clears the theme': 2,
  'adds an item': 4,
  'removes an item': 2,
  'counts a view': 4,
  'renews the session': 3,
  'changes the idle timeout': 2,
  'logs in': 4,
  'logs out': 1,
  'logs out everywhere': 1,
  reads: 4,
}
const FAULTS = {
  'is partitioned': 6,
  'loses its link': 2,
  'regains its link': 2,
  restarts: 1,
  'all links heal': 3,
  'time passes': 4,
}

export interface Step {
  readonly action: keyof typeof CALLS | keyof typeof FAULTS
  readonly at: Name
  /** The other end of a link. */
  readonly peer: Name
  readonly user: (typeof USERS)[number]
  readonly level: Level
  /** False for an edit that does not renew its session. */
  readonly touch: boolean
  /** The time that passes, or the new idle timeout. */
  readonly minutes: number
}

export interface History {
  readonly names: readonly Name[]
  /** `session.touchGranularity`, in minutes. */
  readonly granularity: number
  /** The seed of the regions' random ids in virtual time. */
  readonly seed: number
  readonly steps: readonly Step[]
}

const inWords = ({ action, at, peer, user, level, touch, minutes }: Step): string => {
  if (action === 'all links heal') return action
  if (action === 'time passes') return `${minutes} minutes pass`
  if (action.endsWith('its link')) return `${at} ${action} to ${peer}`
  if (action in FAULTS) return `${at} ${action}`
  const timeout = action === 'changes the idle timeout' ? ` to ${minutes} minutes` : ''
  return `${user} ${action}${timeout} in ${at} (level ${level}${touch ? '' : ', touch: false'})`
}

/** Large clusters are rarer, because their cost grows with their links. */
export const clusters = fc
  .noShrink(fc.noBias(fc.constantFrom(2, 2, 2, 3, 3, 3, 4, 5)))
  .map((size) => NAMES.slice(0, size))

export const levelsOf = (names: readonly Name[]): fc.Arbitrary<Level> =>
  fc.constantFrom<Level[]>('local', 'local', 'majority', 'majority', 'all', ...names.map((_, index) => index + 1))

/** The regions that a level needs. The properties do not ask the product for this number. */
export const neededFor = (level: Level, { length }: readonly Name[]): number =>
  typeof level === 'number' ? level : { local: 1, majority: Math.ceil((length + 1) / 2), all: length }[level]

/** A region, and another one. */
export const linksOf = (names: readonly Name[]) =>
  fc.constantFrom(...names.flatMap((at) => names.filter((peer) => peer !== at).map((peer) => ({ at, peer }))))

export const weighted = <K extends string>(weights: Record<K, number>): fc.Arbitrary<K> =>
  fc.constantFrom(...Object.entries<number>(weights).flatMap(([key, weight]) => Array<K>(weight).fill(key as K)))

/** One step, or the same call in two regions, so that conflicts are common. */
const stepsIn = (names: readonly Name[]): fc.Arbitrary<Step[]> =>
  fc
    .record({
      action: weighted({ ...CALLS, ...FAULTS }),
      link: linksOf(names),
      isTwice: fc.boolean(),
      user: weighted({ Ada: 3, Bob: 1 }),
      level: levelsOf(names),
      touch: fc.constantFrom(true, true, true, false),
      minutes: fc.constantFrom(5, 10, 15, 20, 25, 40),
    })
    .map(({ link, isTwice, ...step }) =>
      (isTwice && step.action in CALLS ? [link.at, link.peer] : [link.at]).map((at) => ({ ...step, ...link, at })),
    )

/** A failing history shrinks only by losing steps, which takes few attempts. */
export const histories = (maxLength: number): fc.Arbitrary<History> =>
  fc
    .noBias(
      clusters.chain((names) =>
        fc.record({
          names: fc.constant(names),
          granularity: fc.noShrink(fc.constantFrom(0, 2)),
          seed: fc.noShrink(fc.nat()),
          steps: fc.array(fc.noShrink(stepsIn(names)), { maxLength, size: 'max' }).map((steps) => steps.flat()),
        }),
      ),
    )
    .map((history) => ({
      ...history,
      [fc.toStringMethod]: () =>
        `regions ${history.names.join(', ')}; touchGranularity ${history.granularity}m\n` +
        history.steps.map((step, index) => `  ${index + 1}. ${inWords(step)}\n`).join(''),
    }))
