/** Two regions on simulated databases, whose processes restart with other secrets. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'
// Internal module: a world whose processes the test restarts itself.
import { ProcessWorld } from '../../../sim/src/processes/world.js'

const [OLD, NEW] = ['the secret until today', 'the secret from tomorrow']

type Program = ProcessWorld['programs'][number]
let world: ProcessWorld
/** The options of the processes that start from now on. */
let options: { [path: string]: string }

const passUntil = async (isSo: () => boolean): Promise<void> => {
  await world.time.advance(30_000, isSo)
  expect(isSo(), world.trace.lines.slice(-20).join('\n')).toBe(true)
}

beforeEach(async () => {
  options = { secret: OLD }
  const processes = [0, 1].map(() => ({ clock: 0, drift: 0 }))
  const site = { storage: 'database', processes, statementMs: 0.2, lagMs: 0 } as const
  const regions = { shards: 2, leaseMs: 1_000, nearMs: 0.1, expires: false, sites: { eu: site, us: site }, options }
  world = new ProcessWorld({ ...calmPlan(['eu', 'us'], {}), processes: regions }, regions)
  world.start()
  await passUntil(() => world.programs.every(({ opened }) => opened))
})
afterEach(() => world.kill())

const restart = async (program: Program): Promise<void> => {
  program.stop()
  await passUntil(() => program.state === 'down')
  program.start()
}

/** Every open process writes to every shard, and both regions hold the writes. */
const expectWorking = async (ids: readonly string[]): Promise<void> => {
  const writes = world.programs.flatMap(({ opened }) =>
    opened ? ids.map((id) => opened.increment(id, '/n', 1, { write: 'all', timeout: '4s' })) : [],
  )
  await world.runUntilDone(Promise.all(writes))
}

const createSome = async (): Promise<string[]> => {
  const ids = ['a', 'b', 'c', 'd'].map((name) => `session ${name}`)
  const { opened } = world.programs[0]!
  await world.time.advance(2_000)
  await world.runUntilDone(Promise.all(ids.map((id) => opened!.create({}, { id, write: 'all', timeout: '4s' }))))
  return ids
}

it('regions keep serving while their secret is rotated one process at a time', async () => {
  const ids = await createSome()
  const rounds = [
    { acceptedSecret: NEW, subjectKey: OLD },
    { secret: NEW, acceptedSecret: OLD },
    { acceptedSecret: undefined },
  ]
  for (const round of rounds) {
    Object.assign(options, round)
    for (const program of world.programs) {
      await restart(program)
      await passUntil(() => program.state === 'open')
      await world.time.advance(4_000)
      await expectWorking(ids)
    }
  }
  expect(world.trace.lines.filter((line) => /cannot open|OPTIONS_DIFFER/.test(line))).toEqual([])
})

it('a process with another secret is refused and takes no shard, unless the others have crashed', async () => {
  const ids = await createSome()
  const [staying, changed] = world.programs as [Program, Program]
  Object.assign(options, { secret: NEW, subjectKey: OLD })
  await restart(changed)
  const { openings } = world.sites.get('eu')!
  const refusals = () => world.trace.lines.filter((line) => line.includes('cannot open: INVALID_OPTION: secret:'))
  await passUntil(() => refusals().length === 1)
  await expectWorking(ids)
  expect(openings.filter(({ incarnation }) => incarnation > 2)).toEqual([])

  await passUntil(() => changed.state === 'opening')
  staying.kill()
  await passUntil(() => changed.state === 'open')
  expect(refusals()).toHaveLength(1)
})
