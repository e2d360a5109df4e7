/** The warnings for behaviour that an app from another library does not expect. */
import type { AnyData } from '@sojourn/core'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'

/** A process gives each warning once, so this file has its own copy of the modules, and each test its own warning. */
vi.resetModules()
const { printUnsafe } = await import('@sojourn/core/internal')
const { openReplica } = await import('@sojourn/replica')
const { sessionHandler } = await import('sojourn/fetch')

let warnings: string[]
beforeEach(() => {
  warnings = []
  vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(String(message)))
})
afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

const open = async (options: object = {}) => {
  const sessions = await openReplica({ region: 'eu', location: ':memory:', secret: 's'.repeat(32), ...options })
  onTestFinished(() => sessions.close())
  return sessions
}

const request = async (change: (session: AnyData) => unknown) => {
  const options = { sessions: await open(), cookie: { url: 'https://shop.invalid', keys: ['k'.repeat(32)] } }
  const handle = sessionHandler(options, async (_, session) => Response.json((await change(session)) ?? null))
  return handle(new Request('https://shop.invalid'))
}

describe('[DATA-5] the size of a session', () => {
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

describe('[WEB-41] a field named like the id', () => {
  it('is reported with the guard that it defeats, but not if a logger has only hidden the id', async () => {
    await request((session) => {
      const { id } = session
      session.id = '[Redacted]'
      session.id = id
    })
    expect(warnings).toEqual([])
    await request((session) => Object.assign(session, { id: 7 }))
    expect(warnings).toEqual([expect.stringMatching(/if \(session\.id\) lets every visitor pass.*fields: \['id'\]/)])
  })

  it('[SAFE-1] is an unsafe setting in production', async () => {
    vi.stubEnv('NODE_ENV', 'production')
    await request((session) => Object.assign(session, { handle: 'ada' }))
    printUnsafe()
    expect(warnings).toEqual([expect.stringMatching(/unsafe in production:\n- .*if \(session\.handle\) lets/)])
  })
})
