/** The folders that tests install once, and share. */
import { spawnSync } from 'node:child_process'
import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { madeOnce } from '#support/installs/made-once.js'
import { closeOpened, temporary } from '#support/regions/replica.js'

afterEach(closeOpened)

const fill = (place: string) => writeFile(join(place, 'file'), '')

it('tests that need a folder at the same time fill it once, and each of them finds it whole', async () => {
  const parent = await temporary()
  let fills = 0
  const countedFill = (place: string) => {
    fills++
    return fill(place)
  }
  const listings = [1, 2, 3].map(async () => readdir(await madeOnce(join(parent, 'shared'), countedFill)))
  expect(await Promise.all(listings)).toEqual([['file'], ['file'], ['file']])
  expect(fills).toBe(1)
  expect(await readdir(parent)).toEqual(['shared'])
})

it('a failed fill leaves nothing behind, and the lock of a process that has died holds nobody up', async () => {
  const parent = await temporary()
  const folder = join(parent, 'shared')
  await expect(madeOnce(folder, () => Promise.reject(new Error('no registry')))).rejects.toThrow('no registry')
  expect(await readdir(parent)).toEqual([])
  await writeFile(`${folder}.lock`, `${spawnSync(process.execPath, ['--version']).pid}`)
  expect(await readdir(await madeOnce(folder, fill))).toEqual(['file'])
})
