import { openReplica } from '@sojourn/replica'
import { expect, it, onTestFinished, vi } from 'vitest'

it('with Automerge before 3.2, an export works, and a merge names the version that it needs', async () => {
  vi.resetModules()
  vi.doMock('@automerge/automerge', async (original) => {
    const { saveBundle: _, ...older } = await original<Record<string, unknown>>()
    return older
  })
  onTestFinished(() => {
    vi.doUnmock('@automerge/automerge')
    vi.resetModules()
  })
  const { exportDocument, mergeDocument } = await import('../../src/index.js')
  await using sessions = await openReplica({ region: 'eu', location: ':memory:' })
  const { id } = await sessions.create({ views: 1 })
  const document = (await exportDocument(sessions, id))!
  expect(document).toEqual({ views: 1 })
  await expect(mergeDocument(sessions, id, document, { only: ['/views'] })).rejects.toThrow('Automerge 3.2.0 or later')
})
