/** Several calls of `session` in one process. test/processes has the real Next.js. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openReplica, type Replica } from '@sojourn/replica'
import { session } from 'sojourn/next'
import { expect, it, onTestFinished, vi } from 'vitest'

vi.mock('next/headers.js', () => ({
  cookies: async () => ({ getAll: () => [], set() {} }),
  headers: async () => new Headers(),
}))

it("[WEB-14] each tenant has its own sessions, which all copies of the tenant's module share", async () => {
  const root = await mkdtemp(join(tmpdir(), 'sojourn-next-'))
  const opened: Replica[] = []
  onTestFinished(async () => {
    await Promise.all(opened.map((replica) => replica.close()))
    await rm(root, { recursive: true })
  })
  for (const tenant of ['a', 'b', 'b', 'a', 'b']) {
    const open = async () => {
      opened.push(await openReplica({ region: 'eu', location: join(root, tenant) }))
      return opened.at(-1)!
    }
    await Object.assign(await session({ sessions: open }).getSession(), { tenant }).save()
  }
  expect(await Promise.all(opened.map((replica) => replica.count()))).toEqual([2, 3])
})
