/** Random scenarios: regions write to a few sessions during a partition, and go on while it heals. */
import * as fc from 'fast-check'
import { type Name, weighted } from '../histories.js'

/** So few that a cart often has equal items, and regions often add the same one. */
export const ITEMS = ['tea', 'pot'] as const
export type Item = (typeof ITEMS)[number]

/** The writes, with their weights. */
const WRITES = {
  create: 3,
  'add items': 8,
  'remove an item': 2,
  'pick a theme': 3,
  'count a view': 3,
  touch: 2,
  end: 2,
}

export type Fault = 'reset a link' | 'checkpoint' | 'restart' | 'crash' | 'power cut'
type Faults = Partial<Record<Fault, number>>

export interface Step {
  readonly action: keyof typeof WRITES | Fault
  readonly at: Name
  /** Picks one of the sessions that are live in that region. */
  readonly session: number
  readonly items: readonly Item[]
  /** The pause after the step. Also the time from the start of a checkpoint to a crash or power cut. */
  readonly ms: number
}

export interface Scenario {
  readonly names: readonly Name[]
  readonly seed: number
  /** True if the option `merge` names the cart. */
  readonly merges: boolean
  /** The link between eu and ap after the partition. Without it, us must relay their writes. */
  readonly thirdLink: 'returns' | 'stays down' | 'fails again'
  /** The duration of reading a row. Above 0, the regions cache hardly anything. */
  readonly readMs: number
  readonly targetFrameBytes: number
  readonly maxPendingFrames: number
  readonly partitioned: readonly Step[]
  readonly healing: readonly Step[]
}

const oneOf = <const T>(...values: T[]) => fc.noShrink(fc.constantFrom(...values))

const stepsIn = (names: readonly Name[], faults: Faults = {}): fc.Arbitrary<Step[]> => {
  const step = fc.record({
    action: weighted({ ...WRITES, ...faults } as Record<Step['action'], number>),
    at: oneOf(...names),
    session: oneOf(0, 0, 0, 0, 1, 1, 2, 3, 4, 5, 6, 7),
    items: fc.array(oneOf(...ITEMS), { minLength: 1, maxLength: 2 }),
    ms: oneOf(1, 1, 2, 4, 8, 16, 64),
  })
  return fc.array(fc.noShrink(step), { maxLength: 30, size: 'max' })
}

const inWords = ({ partitioned, healing, ...settings }: Scenario): string => {
  const lineOf = ({ action, at, session, items, ms }: Step) =>
    `  ${at}: ${action} (session ${session}, items ${items}, ${ms} ms)`
  return [
    JSON.stringify(settings),
    ...partitioned.map(lineOf),
    '  the partition heals',
    ...healing.map(lineOf),
    '',
  ].join('\n')
}

/** @param faults the weights of the faults in each phase */
export const scenarios = (
  faults: { partitioned?: Faults; healing?: Faults } = {},
  clusters: (readonly Name[])[] = [
    ['eu', 'us'],
    ['eu', 'us', 'ap'],
  ],
): fc.Arbitrary<Scenario> =>
  fc
    .noBias(
      oneOf(...clusters).chain((names) =>
        fc.record({
          names: fc.constant(names),
          seed: fc.noShrink(fc.nat()),
          merges: oneOf(false, true),
          thirdLink: oneOf('returns', 'stays down', 'fails again'),
          readMs: oneOf(0, 1),
          targetFrameBytes: oneOf(100, 500, 65_536),
          maxPendingFrames: oneOf(8, 1_024),
          partitioned: stepsIn(names, faults.partitioned),
          healing: stepsIn(names, faults.healing),
        }),
      ),
    )
    .map((scenario) => ({ ...scenario, [fc.toStringMethod]: () => inWords(scenario) }))
