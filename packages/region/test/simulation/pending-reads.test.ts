/** Reads of a session whose latest write is not in the journal yet. */
import { sessionKey } from '@sojourn/core/internal'
import type { Region } from '@sojourn/region'
import { describe, expect, it, onTestFinished } from 'vitest'
import { VirtualProcesses } from '#support/simulation/virtual-processes.js'

const start = async () => {
  const world = new VirtualProcesses('pending', { subjectKey: 'the key of subjects in these tests' })
  onTestFinished(() => world.close())
  const [owner, other] = [await world.open('owner'), await world.open('other')]
  const { id } = await owner.region.create({ n: 1 }, { id: 'the first session' })
  return { world, owner, other, id }
}

const listed = async (region: Region): Promise<unknown[]> => {
  const data: unknown[] = []
  for await (const session of region.sessions()) data.push(session.data)
  return data
}

describe('[GUAR-1] a write that a full disk refuses', () => {
  it.each<[string, (region: Region, id: string) => Promise<unknown>, unknown]>([
    ['get', async (region, id) => (await region.get(id))?.data, { n: 1 }],
    ['list', listed, [{ n: 1 }]],
  ])('a write that a full disk refuses is never visible to a concurrent %s', async (_, read, before) => {
    const { world, owner, id } = await start()
    world.disks[0]!.fullParts.add('journal')
    const [write, seen] = await Promise.allSettled([owner.region.increment(id, '/n'), read(owner.region, id)])
    expect([write, seen]).toMatchObject([{ reason: { code: 'STORE_FAILED' } }, { value: before }])
  })

  it('a create that a full disk refuses leaves no session behind, and its id stays free', async () => {
    const { world, owner } = await start()
    const { region } = owner
    const id = 'the second session'
    world.disks[0]!.fullParts.add('journal')
    const calls = [region.create({}, { id }), region.isLive(sessionKey(id)), region.create({}, { id })]
    const failed = { reason: { code: 'STORE_FAILED' } }
    expect(await Promise.allSettled(calls)).toMatchObject([failed, { value: false }, failed])
  })
})

it('[PROC-1] a session state that a read has returned survives an immediate kill of its process', async () => {
  const { owner, other, id } = await start()
  void owner.region.increment(id, '/n')
  const seen = await owner.region.get(id)
  owner.process.kill(true)
  expect([seen?.data, (await other.region.get(id))?.data]).toEqual([{ n: 2 }, { n: 2 }])
})

it('[NET-16] a read that waits for the journal does not show the write that was called after it', async () => {
  const { owner, id } = await start()
  const { region } = owner
  const answers = await Promise.all([region.increment(id, '/n'), region.get(id), region.increment(id, '/n')])
  expect(answers.map((session) => session?.data)).toEqual([{ n: 2 }, { n: 2 }, { n: 3 }])
})
