/** `sojourn import --finish`, and random moves that end with it. */
import { SojournStore } from '@sojourn/middleware/express'
import session, { type SessionData } from 'express-session'
import { describe, expect, it } from 'vitest'
import { JsonStore } from '#support/adapters/json-store.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import { type FinishOptions, SyncFinish } from '../../src/import/finish-sync.js'
import { importSessions } from '../../src/import/import-sessions.js'
import { outputFor } from '../../src/terminal/output.js'
import { NO_PROGRESS } from '../../src/terminal/progress.js'

const MINUTE_MS = 60_000
const TTL_MS = 30 * MINUTE_MS

const moving = async () => {
  const { sessions, clock } = await regionOfTest()
  const previous = new JsonStore(clock, TTL_MS)
  const both = new SojournStore({ sessions, syncWith: previous, clock })
  const printed: object[] = []
  const terminal = { json: (value: object) => printed.push(value), notice() {}, progress: () => NO_PROGRESS }
  const out = outputFor(terminal as never, { json: true })
  /** Returns a source with the entries that the previous store has now. */
  const snapshot = () => {
    const entries = [...previous.entries].map(([id, entry]) => ({ id, ...entry }))
    const all = async function* () {
      yield* entries
    }
    return { sessions: { [Symbol.asyncIterator]: all }, close: async () => {} }
  }
  const usual = { subject: '/user', clock, isDryRun: false, maxRemoved: undefined, exportedAt: undefined }
  const finish = async (options: Partial<FinishOptions> = {}, open = async () => snapshot()) => {
    const code = await new SyncFinish(open, sessions, { ...usual, ...options }, out).run()
    return { code, ...printed.at(-1) }
  }
  const save = async (id: string, fields: object, store = both) =>
    store.set(id, Object.assign((await store.get(id)) ?? ({ cookie: new session.Cookie() } as SessionData), fields))
  const importPlainly = () => importSessions(snapshot(), sessions, usual, out)
  return { sessions, clock, previous, both, snapshot, finish, save, importPlainly }
}

describe('sojourn import --finish', () => {
  it('takes over the sessions, logins and logouts of old instances, as its dry run has counted', async () => {
    const { sessions, previous, finish, save } = await moving()
    for (const id of ['same', 'changed', 'gone']) await save(id, { n: 1 })
    for (const id of ['changed', 'new']) previous.write(id, { user: { id: 7, username: 'ada' } })
    previous.destroy('gone')
    await sessions.create({}, { id: 'only in Sojourn' })
    const counts = { code: 0, imported: 1, changed: 1, removed: 1, existing: 1 }
    expect(await finish({ isDryRun: true })).toMatchObject(counts)
    expect(await finish()).toMatchObject(counts)
    expect(await finish()).toMatchObject({ imported: 0, changed: 0, removed: 0, existing: 3 })
    expect([await sessions.count(), (await sessions.endSubject(7)).ended]).toEqual([4, 2])
  })

  it('writes nothing if the source lacks most sessions, until their number is confirmed', async () => {
    const { sessions, previous, finish, save } = await moving()
    for (const id of ['a', 'b']) await save(id, { n: 1 })
    previous.entries.clear()
    previous.write('of another app', {})
    expect(await finish({ isDryRun: true })).toMatchObject({ code: 1, removed: 2 })
    await expect(finish()).rejects.toThrow('--max-removed 2')
    expect(await sessions.count()).toBe(2)
    expect(await finish({ maxRemoved: 2 })).toMatchObject({ removed: 2 })
  })

  it.each(['sess:', 'app:sess:'])('ends no session of another prefix, if its own is given as %s', async (name) => {
    const { sessions, clock, previous, snapshot, finish, save } = await moving()
    const storeOf = (store: JsonStore, prefix: string) =>
      new SojournStore({ sessions, clock, syncWith: Object.assign(store, { prefix }) })
    for (const id of ['a', 'b', 'gone']) await save(id, { n: 1 }, storeOf(previous, 'sess:'))
    await save('admin', { n: 1 }, storeOf(new JsonStore(clock, TTL_MS), 'admin:'))
    previous.destroy('gone')
    previous.write('idle', {})
    const finishAs = (prefix: string) => finish({ maxRemoved: 1 }, async () => ({ ...snapshot(), name: prefix }))
    expect(await finishAs(name)).toMatchObject({ imported: 1, removed: 1 })
    expect(await sessions.get('admin')).toBeDefined()
    previous.entries.clear()
    await expect(finishAs('mistyped:')).rejects.toThrow('lacks 4 of the 4')
    expect(await finishAs('admin:')).toMatchObject({ removed: 1 })
    expect(await sessions.count()).toBe(3)
  })

  it('ends no session of another collection of connect-mongo', async () => {
    const { sessions, clock, previous, snapshot, finish, save } = await moving()
    const storeOf = (store: JsonStore, collectionName: string) =>
      new SojournStore({ sessions, clock, syncWith: Object.assign(store, { options: { collectionName } }) })
    await save('customer', { n: 1 }, storeOf(previous, 'sessions'))
    await save('admin', { n: 1 }, storeOf(new JsonStore(clock, TTL_MS), 'admins'))
    expect(await finish({}, async () => ({ ...snapshot(), name: 'sessions' }))).toMatchObject({ removed: 0 })
  })

  it('ends an emptied copy, or fills it if its entry is back', async () => {
    const { sessions, previous, both, finish, save } = await moving()
    for (const id of ['gone', 'back']) {
      await save(id, { n: 1 })
      previous.destroy(id)
      await both.get(id)
    }
    previous.write('back', { n: 1 })
    await finish()
    expect([await sessions.get('gone'), (await sessions.get('back'))?.data.n]).toEqual([undefined, 1])
  })

  it('does not take an entry that it cannot read for a logout', async () => {
    const { previous, finish, save } = await moving()
    await save('a', { user: { name: 'without an id' } })
    expect(await finish({ maxRemoved: previous.entries.size })).toMatchObject({ code: 1, failed: 1, removed: 0 })
  })

  it('ends no session that was live at its export and may have been renewed since', async () => {
    const { sessions, clock, previous, both, snapshot, finish, save } = await moving()
    const ids = ['reader', 'expired before', 'outdated']
    for (const id of ids) await save(id, { user: 'ada' })
    previous.write('outdated', {})
    for (const [id, entry] of previous.entries)
      entry.expiresAt = clock.now() + (id === 'expired before' ? 1 : 10) * MINUTE_MS
    clock.advance(5 * MINUTE_MS)
    const source = snapshot()
    const exportedAt = clock.now()
    await both.touch('reader', (await both.get('reader'))!)
    clock.advance(10 * MINUTE_MS)
    expect(await finish({ exportedAt, maxRemoved: 3 }, async () => source)).toMatchObject({ expired: 3, removed: 2 })
    expect(await sessions.get('reader')).toBeDefined()
  })

  it.each(['a scan', 'an export'])('undoes nothing that the app has written since %s began', async (kind) => {
    const { sessions, clock, previous, snapshot, finish, save } = await moving()
    await save('a', { n: 1 })
    previous.write('a', { n: 2 })
    clock.advance(MINUTE_MS)
    const source = snapshot()
    const exportedAt = Math.floor(clock.now())
    const write = () => Promise.all([save('a', { n: 3 }), save('b', { n: 3 })])
    if (kind === 'a scan') await finish({}, () => write().then(() => source))
    else await write().then(() => finish({ exportedAt }, async () => source))
    for (const id of ['a', 'b']) expect((await sessions.get(id))?.data.n).toBe(3)
  })
})

it('an import before the canary undoes no later change or logout', async () => {
  const { previous, both, importPlainly } = await moving()
  for (const id of ['a', 'b']) previous.write(id, { n: 1 })
  await importPlainly()
  previous.write('a', { n: 2 })
  previous.destroy('b')
  expect([await both.get('a'), await both.get('b')]).toMatchObject([{ n: 2 }, null])
})

const PHASES = [
  'old',
  'old both',
  'both',
  'old both',
  'old',
  'old both',
  'finish',
  'both moved',
  'moved',
  'both',
  'moved',
]

it.each(Array.from({ length: runs(30) }, (_, seed) => seed + 1))(
  'through deploys, rollbacks and breaks, every request sees what a single store would show (seed %i)',
  async (seed) => {
    const { sessions, clock, previous, both, finish, save } = await moving()
    const stores: Record<string, SojournStore> = { both, moved: new SojournStore({ sessions, clock }) }
    const oracle = new JsonStore(clock, TTL_MS)
    const { below } = seeded(seed)
    const ids = ['a', 'b', 'c', 'd']
    const request = async (store: SojournStore | undefined, user: number) => {
      const read = store ? await store.get(ids[user]!) : previous.read(ids[user]!)
      expect(read?.n).toBe(oracle.read(ids[user]!)?.n)
      if (!read) ids[user] += '+'
      const id = ids[user]!
      const action = read ? below(8) : 1
      const fields = { n: below(3) }
      if (action === 0) await Promise.all([oracle.destroy(id), (store ?? previous).destroy(id)])
      else if (action > 3) await Promise.all([oracle.touch(id), (store ?? previous).touch(id, read)])
      else await Promise.all([oracle.write(id, fields), store ? save(id, fields, store) : previous.write(id, fields)])
    }
    for (const kinds of PHASES.map((phase) => phase.split(' ')))
      if (kinds[0] === 'finish') await finish({ maxRemoved: 100 })
      else
        for (let step = 0; step < 20; step++) {
          // No sum of these breaks is near the timeout, around which Sojourn's renewals are not exact.
          if (below(4) === 0) clock.advance(12 * MINUTE_MS)
          await request(stores[kinds[below(kinds.length)]!], below(ids.length))
        }
  },
)
