/** The default limit for the size of a session, and the warning before it. */
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'

/** A process gives each warning once, so this file has its own copy of the modules, and each test its own warning. */
vi.resetModules()
const { openReplica } = await import('@sojourn/replica')

let warnings: string[]
beforeEach(() => {
  warnings = []
  vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(String(message)))
})
afterEach(() => {
  vi.restoreAllMocks()
})

const open = async (options: object = {}) => {
  const sessions = await openReplica({ region: 'eu', location: ':memory:', secret: 's'.repeat(32), ...options })
  onTestFinished(() => sessions.close())
  return sessions
}

describe('the size of a session', () => {
  it('is at most 512 kB, with one warning from 64 kB on', async () => {
    const sessions = await open()
    const { id } = await sessions.create({ answers: 'x'.repeat(65_000) })
    await (await open({ limits: { maxSessionBytes: 100_000 } })).create({ answers: 'x'.repeat(70_000) })
    expect(warnings).toEqual([])
    for (const length of [67_000, 520_000]) await sessions.update(id, { answers: 'x'.repeat(length) })
    expect(warnings).toEqual([expect.stringMatching(/"\/answers".*limits\.maxSessionBytes/)])
    await expect(sessions.update(id, { more: 'x'.repeat(5_000) })).rejects.toMatchObject({ limit: 524_288 })
  })

  it('fits into a limit for records that the app has lowered', async () => {
    const sessions = await open({ limits: { maxRecordBytes: 200_000 } })
    await expect(sessions.create({ answers: 'x'.repeat(110_000) })).rejects.toMatchObject({ limit: 100_000 })
  })
})
