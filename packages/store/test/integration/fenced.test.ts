/** Tests a replica whose store is taken over by a second owner. */
import { readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import type { Journal, SojournError, StorageEngine } from '@sojourn/core/internal'
import type { Fault } from '@sojourn/replica'
import { levelEngine } from '@sojourn/store'
import { expect, test } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { until } from '#support/until.js'

test('after another owner appends to its journal, a replica rejects all calls until it is reopened', async () => {
  let journal: Journal | undefined
  const engine: StorageEngine = {
    async open(location, region) {
      const storage = await levelEngine.open(location, region)
      journal = storage.journal
      return storage
    },
  }
  await using regions = await openRegions(['eu', 'us'], { disk: true, each: { eu: { ports: { storage: engine } } } })
  const { eu, us } = regions
  const { id } = await eu.create({ n: 1 })
  await regions.settled()
  const { head } = eu.status()
  const events: Fault[] = []
  eu.on('fenced', (event) => events.push(event))

  // An append by a second owner, on a network disk that lost the lock. The entry contains only a format.
  await journal!.append(journal!.head, Uint8Array.of(3))
  const fenced = { code: 'STORE_FENCED' }
  for (const write of [
    () => eu.update(id, { n: 2 }),
    () => eu.touch(id, { idleTimeout: '2h' }),
    () => eu.create({}),
    () => eu.end(id),
    () => eu.rotate(id),
    // The other owner may have ended the session.
    () => eu.get(id),
    () => eu.count(),
  ])
    await expect(write()).rejects.toMatchObject(fenced)
  expect(events).toMatchObject([fenced])
  expect(eu.status().head).toBe(head)
  expect(regions.faults.filter(({ region, code }) => region === 'eu' && code === 'STORE_FENCED')).not.toEqual([])
  // Other regions continue; their writes are not acknowledged here, so they are sent again.
  await us.update(id, { us: true })
  await expect(us.create({}, { write: 'all', timeout: '200ms' })).rejects.toMatchObject({
    code: 'QUORUM_UNMET',
    got: 1,
  })

  await regions.reopen('eu')
  await regions.eu.update(id, { n: 3 })
  await regions.settled()
  for (const replica of regions.all) expect((await replica.get(id))!.data).toEqual({ n: 3, us: true })
})

test('after another owner takes its directory, a replica writes no rows and loses no acknowledged write', async () => {
  await using regions = await openRegions(['eu'], { disk: true, limits: { checkpointBytes: 1 } })
  const location = regions.location('eu')
  const { id } = await regions.eu.create({ n: 1 })
  // The files that a second owner leaves, on a network disk that lost the lock.
  const [claim] = (await readdir(location)).filter((name) => name.startsWith('owner.'))
  await rename(join(location, claim!), join(location, 'owner.99'))
  let n = 1
  const isRefused = async () => {
    const code = await regions.eu.update(id, { n: n + 1 }).then(
      () => undefined,
      (error: SojournError) => error.code,
    )
    if (code === undefined) n++
    else expect(code).toBe('STORE_FENCED')
    return code !== undefined
  }
  await until(isRefused, 'a checkpoint to be refused')
  expect(regions.faults.map(({ code }) => code)).toContain('STORE_FENCED')
  await regions.reopen('eu')
  expect((await regions.eu.get(id))!.data).toEqual({ n })
})
