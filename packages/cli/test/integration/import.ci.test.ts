/** `sojourn import` with sessions in JSON lines, which need no database. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { formerSessions } from '@sojourn/middleware'
import { SojournStore } from '@sojourn/middleware/express'
import { openReplica } from '@sojourn/replica'
import { ObjectId } from 'mongodb'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { steppedClock } from '#support/regions/region.js'
import { importSessions } from '../../src/import/import-sessions.js'
import { openJsonLines } from '../../src/import/json-lines.js'
import { outputFor } from '../../src/terminal/output.js'
import { NO_PROGRESS } from '../../src/terminal/progress.js'

const MINUTE_MS = 60_000
const clock = steppedClock()
const now = clock.now()
const inMinutes = (minutes: number) => now + minutes * MINUTE_MS
const secret = 'sixteen characters'

let directory: string
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'sojourn-import-'))
})
afterAll(() => rm(directory, { recursive: true }))

const jsonOutput = (json: (value: unknown) => void = () => {}) =>
  outputFor({ json, notice() {}, progress: () => NO_PROGRESS } as never, { json: true })

const notices: string[] = []

/** Runs the command on lines of a file. */
const importing = async (
  lines: string | Uint8Array,
  sessions?: Parameters<typeof importSessions>[1],
  subject?: string,
) => {
  const file = join(directory, 'sessions.jsonl')
  await writeFile(file, lines)
  const printed: unknown[] = []
  const out = jsonOutput((value) => printed.push(value))
  const options = { subject, clock }
  const source = await openJsonLines(file, process.stdin, { prefix: 'sess:', notice: (text) => notices.push(text) })
  const code = await importSessions(source, sessions, options, out).finally(source.close)
  return { code, ...(printed[0] as object) }
}

describe('sojourn import', () => {
  it('an id loses the prefix of its key, and another prefix is reported once', async () => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', ports: { clock } })
    const lines = ['sess:a', 'b', 'shop:c', 'shop:d'].map((id) => JSON.stringify({ id, data: { n: 1 } }))
    await importing(lines.join('\n'), eu)
    expect([(await eu.get('a'))?.data, (await eu.get('b'))?.data]).toEqual([{ n: 1 }, { n: 1 }])
    expect(notices).toEqual([expect.stringMatching(/line 3.*--prefix/)])
  })

  it('an imported session keeps the order of its keys', async () => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', ports: { clock } })
    const data =
      '{"cookie":{"originalMaxAge":60000,"httpOnly":true},"viewed":{"tea":1,"coffee":1},"answers":[{"z":1,"a":2}]}'
    await importing(`{"id":"a","data":${data}}`, eu)
    expect(JSON.stringify((await eu.get('a'))!.data)).toBe(data)
  })

  it('a generation of @fastify/session gets the id that adoption gives it, so a logout holds', async () => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', secret, ports: { clock } })
    const stored = { user: 'ada', __fastifySessionMetadata: { generation: 'second' } }
    const idOf = (key: string) => `@fastify/session:v1.${Buffer.from(`["${key}","second"]`).toString('base64url')}`
    const adopter = { sessions: eu, clock, dataOf: (data: object) => data as never }
    const adopted = await formerSessions({ secret, store: { get: async () => stored } }).find(idOf('gone'), adopter)
    await eu.end(adopted!.id)
    const lines = ['idle', 'gone'].map((id) => JSON.stringify({ id, data: stored }))
    expect(await importing(lines.join('\n'), eu)).toMatchObject({ imported: 1, ended: 1 })
    // An earlier version has imported this one under its key.
    await eu.create(stored, { id: 'early' })
    const former = formerSessions({ secret })
    const dataOf = async (id: string) => (await former.find(id, adopter))?.data
    expect(await dataOf(idOf('idle'))).toEqual({ user: 'ada' })
    for (const id of ['idle', 'early', idOf('gone')]) expect(await dataOf(id)).toBeUndefined()
  })

  it('an imported session keeps its id, data, user and remaining lifetime', async () => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', secret, ports: { clock } })
    const cookie = { originalMaxAge: 30 * MINUTE_MS, expires: '2020-01-01T00:00:00Z', path: '/' }
    const data = { cookie, passport: { user: 7 } }
    const line = JSON.stringify({ id: 'a', data, expiresAt: inMinutes(10) })
    expect(await importing(line, eu, '/passport/user')).toMatchObject({ code: 0, imported: 1, failed: 0 })
    const session = (await eu.get('a'))!
    expect(session).toMatchObject({ subject: '7', data: { passport: { user: 7 } } })
    expect(Math.abs(session.expiresAt - inMinutes(10))).toBeLessThan(MINUTE_MS)
    const store = new SojournStore({ sessions: eu, clock })
    await store.touch('a', (await store.get('a'))!)
    expect((await eu.get('a'))!.expiresAt).toBeGreaterThan(inMinutes(29))
  })

  const past = new Date(inMinutes(-10)).toISOString()
  const sess = { cookie: { originalMaxAge: MINUTE_MS, expires: past } }
  it.each([
    { sid: 'a', sess, expired: past },
    { id: 'a', json: JSON.stringify(sess), expiredAt: inMinutes(-10), destroyedAt: null },
    { id: 'a', json: JSON.stringify(sess), expiredAt: inMinutes(10), destroyedAt: past },
    { id: 'a', data: sess, expires_at: inMinutes(10), revoked_at: past },
    { SESSION_ID: 'a', SESSION_DATA: sess, EXPIRY_DATE: past },
    { id: 'a', data: sess, expiresAt: null, expires: past },
    { id: 'a', data: { cookie: { originalMaxAge: null, expires: past } } },
  ])('an import revives no session that has expired or was deleted: %j', async (line) => {
    expect(await importing(JSON.stringify(line))).toMatchObject({ code: 0, imported: 0, expired: 1 })
  })

  it('an import refuses an unknown field, unless the line has an expiry', async () => {
    const line = { sid: 'a', sess, goodTill: past }
    const problems = [expect.stringContaining('no expiresAt, and the unknown field "goodTill"')]
    expect(await importing(JSON.stringify(line))).toMatchObject({ code: 1, imported: 0, problems })
    expect(await importing(JSON.stringify({ ...line, expiresAt: null }))).toMatchObject({ code: 0, imported: 1 })
  })

  it('an import skips sessions that already exist or have ended, so it can be run again', async () => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', ports: { clock } })
    const lines = ['a', 'b', 'c']
      .map((id) => JSON.stringify({ id, data: { n: 1 }, expiresAt: inMinutes(10) }))
      .join('\n')
    expect(await importing(lines, eu)).toMatchObject({ code: 0, imported: 3 })
    await eu.update('a', { n: 2 })
    await eu.end('b')
    expect(await importing(lines, eu)).toMatchObject({ code: 0, imported: 0, existing: 2, ended: 1 })
    expect((await eu.get('a'))!.data).toEqual({ n: 2 })
    expect(await eu.get('b')).toBeUndefined()
  })

  it('an import converts database values such as ObjectId to JSON, and keeps dates as dates', async () => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', ports: { clock } })
    const found = async function* () {
      yield {
        id: 'a',
        data: { owner: new ObjectId('0123456789abcdef01234567'), at: new Date(now) },
        expiresAt: undefined,
      }
    }
    const source = { sessions: found(), close: async () => {} }
    const options = { subject: undefined, clock }
    const printed: unknown[] = []
    expect(
      await importSessions(
        source,
        eu,
        options,
        jsonOutput((value) => printed.push(value)),
      ),
    ).toBe(0)
    expect(printed).toMatchObject([{ retypedFields: ['/owner (ObjectId)'] }])
    expect((await eu.get('a'))!.data).toEqual({ owner: '0123456789abcdef01234567', at: new Date(now) })
  })

  it('a dry run names the typed values of mongoexport', async () => {
    const line = JSON.stringify({ _id: 'a', session: { cart: [{ $oid: '01' }, { $oid: '02' }], filter: { $gt: 1 } } })
    expect(await importing(line)).toMatchObject({ code: 0, retypedFields: ['/cart/* ($oid)'] })
  })

  it.each([
    { id: 'row', sid: 'a' },
    { id: 7, session_id: 'a' },
    { _id: 'row', sessionId: 'a' },
    { _id: 'row', id: 'a' },
  ])("an import takes the session's id, and not the row's, from %j", async (ids) => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', ports: { clock } })
    await importing(JSON.stringify({ ...ids, data: { n: 1 } }), eu)
    expect((await eu.get('a'))?.data).toEqual({ n: 1 })
  })

  it('an import skips the session of a user who has since been logged out everywhere', async () => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', secret, ports: { clock } })
    const lines = ['ada', 'bob'].map((user) => JSON.stringify({ id: user, data: { user } })).join('\n')
    await eu.endSubject('ada')
    expect(await importing(lines, eu, '/user')).toMatchObject({ code: 0, imported: 1, ended: 1 })
    expect(await eu.get('ada')).toBeUndefined()
    const { auth } = (await eu.get('bob'))!
    expect(auth).toEqual({ time: 0 })
  })

  it.each([
    ['the field names of Sojourn', { id: 'a', data: { n: 1 }, expiresAt: inMinutes(10) }],
    [
      'the field names of connect-pg-simple, with the expiry in seconds',
      { sid: 'a', sess: { n: 1 }, expire: inMinutes(10) / 1_000 },
    ],
    ['the field names of connect-mongo', { _id: 'a', session: '{"n":1}', expires: new Date(inMinutes(10)) }],
    [
      'the field names of mongoexport',
      { _id: 'a', session: { n: 1 }, expires: { $date: { $numberLong: `${inMinutes(10)}` } } },
    ],
  ])('an import reads the id, data and expiry from a line with %s', async (_, line) => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', ports: { clock } })
    expect(await importing(JSON.stringify(line), eu)).toMatchObject({ imported: 1 })
    const session = (await eu.get('a'))!
    expect(session.data).toEqual({ n: 1 })
    expect(Math.abs(session.expiresAt - inMinutes(10))).toBeLessThan(MINUTE_MS)
  })

  it('an import reads files with gzip, a byte-order mark or any line ending', async () => {
    const text = 'é'.repeat(15_000) // multi-byte characters that span the chunks of the file
    const line = (id: number) => JSON.stringify({ id: `${id}`, data: { text } })
    const lines = `\ufeff${[1, 2, 3, 4, 5].map(line).join('\r\n\r\n')}\r\n`
    for (const bytes of [lines, gzipSync(lines), lines.replaceAll('\n', '')]) {
      await using eu = await openReplica({ region: 'eu', location: ':memory:', ports: { clock } })
      expect(await importing(bytes, eu)).toMatchObject({ code: 0, imported: 5 })
      for await (const { data } of eu.sessions()) expect(data.text === text).toBe(true)
    }
  })

  it.each(['latin1', 'utf16le'] as const)(
    'an import refuses text in %s instead of storing it damaged',
    async (encoding) => {
      const line = Buffer.from(JSON.stringify({ id: 'a', data: { user: 'Zoë' } }), encoding)
      await expect(importing(line)).rejects.toThrow(/is not UTF-8 text\. Save it as UTF-8/)
    },
  )

  it.each([
    ['{"id":"a","data":{}},', 'not a complete JSON object'],
    ['[{"id":"a","data":{}}]', "jq -c '.[]'"],
    ['{"data":{}}', 'no id'],
    ['{"id":7,"data":{}}', 'id is not a string'],
    ['{"id":"a","data":{},"expiresAt":"01/02/2099"}', 'expiry is not a time'],
    ['{"id":"a","data":{},"expiresAt":true}', 'expiry is not a time'],
  ])('an import reports what is wrong with a malformed line: %s', async (line, fault) => {
    expect(await importing(line)).toMatchObject({ code: 1, problems: [expect.stringContaining(fault)] })
  })

  it.each(['', '2099-01-02 10:00:00+01', 'Fri, 02 Jan 2099 10:00:00 GMT'])(
    'an import accepts an empty expiry and common date formats: "%s"',
    async (expiresAt) => {
      expect(await importing(JSON.stringify({ id: 'a', data: {}, expiresAt }))).toMatchObject({ code: 0, imported: 1 })
    },
  )

  it('an import reports failed sessions without their ids or data, and writes nothing in a dry run', async () => {
    await using eu = await openReplica({ region: 'eu', location: ':memory:', ports: { clock } })
    const lines = [
      { id: 'secret-1', data: { n: 1 } },
      { id: 'secret-2', data: { n: 1 }, expiresAt: inMinutes(-1) },
      { id: 'secret-3', data: 'secret-4' },
      { id: 'secret-5', data: { big: 'secret'.repeat(90_000) } },
      { id: 'secret-6', data: { user: ['secret'] } },
      { id: 'secret-7', data: {}, expiresAt: 'secret' },
      { data: { n: 'secret' } },
    ].map((line) => JSON.stringify(line))
    const text = [...lines, '{"id":"secret-8', ''].join('\n')
    const dry = await importing(text, undefined, '/user')
    expect(dry).toMatchObject({ code: 1, dryRun: true, imported: 1, expired: 1, failed: 6 })
    expect(await eu.count()).toBe(0)
    const real = await importing(text, eu, '/user')
    expect(real).toMatchObject({ code: 1, dryRun: false, imported: 1, expired: 1, failed: 6 })
    expect(await eu.count()).toBe(1)
    expect(JSON.stringify([dry, real])).not.toContain('secret')
  })
})
