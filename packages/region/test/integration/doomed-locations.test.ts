/** Directories that the next build or deploy would lose. */
import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { openRegion } from '@sojourn/region'
import { expect, it, onTestFinished, vi } from 'vitest'
import { temporary } from '#support/regions/replica.js'

const openAndClose = async (location: string) =>
  (await openRegion({ region: 'eu', location, shards: 1, expectEmpty: true })).close()

const expectOpensOnlyIfExisting = async (location: string, cause: string) => {
  await expect(openAndClose(location)).rejects.toMatchObject({
    option: 'location',
    message: expect.stringContaining(cause),
  })
  expect(existsSync(location)).toBe(false)
  await mkdir(location, { recursive: true })
  await openAndClose(location)
}

it("a directory in a build's output opens only if it exists", async () =>
  expectOpensOnlyIfExisting(join(await temporary(), '.next/standalone/data'), 'the next build deletes'))

it('in production, a directory at a relative path opens if it exists, but is never created', async () => {
  const parent = await temporary()
  await openAndClose(relative('.', join(parent, 'development')))
  vi.stubEnv('NODE_ENV', 'production')
  onTestFinished(() => void vi.unstubAllEnvs())
  await expectOpensOnlyIfExisting(relative('.', join(parent, 'relative')), 'give an absolute path')
  await openAndClose(join(parent, 'absolute'))
})
