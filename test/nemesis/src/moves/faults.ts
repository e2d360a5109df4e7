import { STEPS } from '../processes/steps.js'
import { randomFrom } from '../random.js'
import { Journey, type Kind, type Tally } from './journey.js'
import { type Figure, none, type Run } from './run.js'

const countsOf = (names: readonly string[], all: readonly string[]): string =>
  names.map((name) => `${name} ${all.filter((each) => each === name).length}`).join(', ')

/** @param atOnce journeys at the same time */
export const faults = async (run: Run, kind: Kind, count: number, atOnce: number): Promise<Figure[]> => {
  const tally: Tally = { enough: count, faults: [], broken: [], inBoth: [], moves: 0, calls: 0 }
  let journeys = 0
  const travel = async () => {
    while (tally.faults.length < count && tally.broken.length + tally.inBoth.length === 0) {
      const random = randomFrom(Math.floor(run.random() * 2 ** 31))
      await new Journey({ ...run, random }, `${kind}${++journeys}`, kind, tally).travel()
    }
  }
  await Promise.all(Array.from({ length: atOnce }, travel))
  const [steps, whats] = [tally.faults.map(({ step }) => step), tally.faults.map(({ what }) => what)]
  return [
    { name: kind, value: steps.length, details: [countsOf(STEPS, steps), countsOf([...new Set(whats)], whats)] },
    { name: 'moves', value: tally.moves },
    { name: 'calls', value: tally.calls },
    none('lost writes, undone logouts, moves that hung', tally.broken),
    none('regions in both places', tally.inBoth),
  ]
}
