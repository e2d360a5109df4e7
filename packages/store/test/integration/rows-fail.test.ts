/** Checks that a failed asynchronous read rejects only the calls that needed it. */
import { SojournError, type StorageEngine } from '@sojourn/core/internal'
import { levelEngine } from '@sojourn/store'
import { afterEach, expect, it } from 'vitest'
import { closeOpened, open, temporary } from '#support/regions/replica.js'

afterEach(closeOpened)

const subjectKey = 'a key for subjects, of the tests'

it('calls during endAll fail without an unhandled rejection when rows cannot be read', async () => {
  const location = await temporary()
  const before = await open({ location, subjectKey })
  const { id } = await before.create({}, { subject: 'ada' })
  await before.close()

  let isBroken = false
  const engine: StorageEngine = {
    async open(...place) {
      const storage = await levelEngine.open(...place)
      const { rows } = storage
      const broken = async () => {
        throw new SojournError('STORE_FAILED', 'the disk is gone')
      }
      return {
        journal: storage.journal,
        rows: {
          get: (key) => (isBroken ? broken() : rows.get(key)),
          write: (...args) => rows.write(...args),
          scan: () => rows.scan(),
          local: rows.local,
        },
        close: () => storage.close(),
      }
    },
  }
  const eu = await open({ location, subjectKey, ports: { storage: engine } })
  isBroken = true
  const unhandled: unknown[] = []
  const listener = (error: unknown) => void unhandled.push(error)
  process.on('unhandledRejection', listener)
  try {
    const calls = await Promise.allSettled([eu.endOthers(id), eu.endAll(), eu.get(id), eu.get(id)])
    for (const call of calls) expect(call).toMatchObject({ reason: { code: 'STORE_FAILED' } })
    await new Promise((resolve) => setImmediate(resolve))
    expect(unhandled).toEqual([])
  } finally {
    process.off('unhandledRejection', listener)
    isBroken = false
  }
})
