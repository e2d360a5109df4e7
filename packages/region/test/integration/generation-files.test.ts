/** Cache entries in other processes, when a tool deletes or replaces the generation file. */
import { copyFileSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { openRegion, type Region } from '@sojourn/region'
import { afterAll, afterEach, expect, it } from 'vitest'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { mountSmall } from '#support/stores/small-disk.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())
afterAll(closeOpened)
const disk = mountSmall(4 * 1024 * 1024)

const enter = async (location: string) => opened.add(await openRegion({ region: 'eu', location }))

const generationFiles = (location: string): string[] =>
  readdirSync(join(location, 'processes')).filter((name) => name.endsWith('.marks'))

/** Each reader caches the session, and must not show it after a write. Those without generations only read. */
const expectFresh = async (writer: Region, readers: readonly Region[], uncached: readonly Region[] = []) => {
  const { id } = await writer.create({ n: [0] })
  for (const reader of readers)
    await until(async () => (await reader.get(id)) && !(reader.getNow(id) instanceof Promise), 'a cache entry')
  for (const reader of uncached) await reader.get(id)
  await writer.update(id, { n: [1] })
  const reads = [...readers, ...uncached].map((reader) => reader.get(id))
  for (const read of reads) expect((await read)?.data).toEqual({ n: [1] })
}

const replaceByCopy = (path: string): void => {
  copyFileSync(path, `${path}.copy`)
  renameSync(`${path}.copy`, path)
}

it.each([
  ['deleted', rmSync],
  ['replaced by a copy', replaceByCopy],
])(
  '[GUAR-2] no process, even a new one, returns an outdated session after the generation file was %s',
  async (_, change) => {
    const location = await temporary()
    const [owner, early] = [await enter(location), await enter(location)]
    await expectFresh(owner, [early])
    expect(generationFiles(location)).toEqual([`${owner.member.id}.marks`])
    change(join(location, 'processes', generationFiles(location)[0]!))
    const late = await enter(location)
    await expectFresh(owner, [early], [late])
    await owner.close()
    await late.close()
    await expectFresh(early, [await enter(location)])
    await opened.close()
    expect(generationFiles(location)).toEqual([])
  },
)

it.skipIf(!disk)('[GUAR-2] reads ask the owner if the disk has no space for generations', async () => {
  const location = join(disk!.directory, 'eu')
  const [owner, reader] = [await enter(location), await enter(location)]
  disk!.fill(16)
  await expectFresh(owner, [], [reader])
  expect(generationFiles(location)).toEqual([])
  disk!.free()
})
