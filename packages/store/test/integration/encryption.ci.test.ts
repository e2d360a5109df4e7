/** Encryption at rest, and rekeying, on real directories. */
import { randomBytes } from 'node:crypto'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { SojournError, type StorageEngine } from '@sojourn/core/internal'
import { type Encryption, openReplica, type Replica } from '@sojourn/replica'
import { completeStorage, levelEngine } from '@sojourn/store'
import { describe, expect, test } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { refuses } from '#support/regions/replica.js'
import { memorySink } from '#support/services/memory-sink.js'
import { emptyPlace, filesWith, putAll, raw, ringOf, rowsOf } from '#support/stores/encrypted.js'
import { until } from '#support/until.js'

const open = async (location: string, encryption?: Encryption): Promise<Replica> => {
  const replica = await openReplica({ region: 'a', location, ...(encryption && { encryption }) })
  replica.on('fault', (fault) => expect.fail(fault.message))
  return replica
}

const only = (ring: ReturnType<typeof ringOf>, id: string) => ({ keys: { [id]: ring.keys[id]! }, active: id })

describe('key rotation', () => {
  test('a rekey re-encrypts all rows with one new data key', async () => {
    const location = await emptyPlace()
    const ring = ringOf('old', 'new')
    const replica = await open(location, only(ring, 'old'))
    for (let n = 0; n < 300; n++) await replica.create({ n })
    await replica.rekey({ ...ring, active: 'new' })
    await replica.close()
    const numbers = [...(await raw(location, rowsOf))].filter(([key]) => !key.startsWith('d'))
    expect(new Set(numbers.map(([, value]) => value.readUInt32BE()))).toEqual(new Set([2]))
    expect(numbers.length).toBeGreaterThan(300)
  })

  test('a rekey keeps the data key of a journal append that timed out but was stored anyway', async () => {
    const location = await emptyPlace()
    const ring = ringOf('old', 'new')
    let timesOut = false
    const storage: StorageEngine = {
      async open(...where) {
        const opened = completeStorage(await levelEngine.open(...where))
        const append = opened.journal.append.bind(opened.journal)
        opened.journal.append = async (after, bytes) => {
          await append(after, bytes)
          if (timesOut) throw new SojournError('STORE_FAILED', 'no answer', { mayHaveApplied: true })
        }
        return opened
      },
    }
    const replica = await openReplica({ region: 'a', location, encryption: only(ring, 'old'), ports: { storage } })
    const { id } = await replica.create({ n: 1 })
    timesOut = true
    await expect(replica.end(id)).rejects.toMatchObject({ mayHaveApplied: true })
    timesOut = false
    await expect(replica.rekey(ring)).rejects.toMatchObject({ code: 'STORE_FENCED' })
    await replica.close().catch(() => {})
    await using reopened = await open(location, ring)
    expect([reopened.status().losses, await reopened.get(id)]).toEqual([undefined, undefined])
  })

  test('after concurrent rekeys, the region uses the key ring that was requested last', async () => {
    const ring = ringOf('a', 'b', 'c')
    await using replica = await openReplica({ region: 'a', location: ':memory:', encryption: only(ring, 'a') })
    const { id } = await replica.create({ n: 1 })
    await Promise.all([
      replica.rekey({ ...ring, active: 'b' }),
      replica.rekey(),
      replica.rekey({ ...ring, active: 'c' }),
    ])
    expect(replica.status().encryption).toMatchObject({ active: 'c', ringKeys: ['c'], dataKeys: 1, waiting: 0 })
    expect((await replica.get(id))!.data).toEqual({ n: 1 })
  })

  test('a rekey leaves no previous row and no previous data key in any file', async () => {
    const location = await emptyPlace()
    const ring = ringOf('old', 'new')
    const filled = await open(location, only(ring, 'old'))
    for (let n = 0; n < 300; n++) await filled.create({ n })
    await filled.close()
    const before = [...(await raw(location, rowsOf)).values()]
    expect(before.length).toBeGreaterThan(300)
    expect(await filesWith(location, ...before)).not.toEqual([])
    await using replica = await open(location, only(ring, 'old'))
    await replica.rekey({ ...ring, active: 'new' })
    expect(await filesWith(location, ...before)).toEqual([])
    expect(replica.status()).toMatchObject({ sessions: 300 })
  })

  test('a rekey with a sink leaves no previous journal entry in any file, while writes continue', async () => {
    const ring = ringOf('old', 'new')
    const options = { region: 'a', location: await emptyPlace(), encryption: only(ring, 'old'), events: [memorySink()] }
    const filled = await openReplica(options)
    await filled.create({})
    await filled.close()
    const before = await raw(options.location, async ({ journal }) => {
      const entries = []
      for await (const chunk of journal.read(0)) entries.push(...chunk.map(({ bytes }) => Buffer.from(bytes!)))
      return entries
    })
    expect(await filesWith(options.location, ...before)).not.toEqual([])
    await using replica = await openReplica(options)
    const rekeying = replica.rekey(only(ring, 'new'))
    await until(() => replica.create({}).then(() => !replica.status().encryption!.isRekeying), 'the rekey')
    await rekeying
    expect(await filesWith(options.location, ...before)).toEqual([])
    expect(replica.status().events!.sinks.memory!.gaps).toBe(0)
  })

  test('a rekey fails and changes nothing if the region is unencrypted or the key ring is unusable', async () => {
    await using clear = await openReplica({ region: 'a', location: ':memory:' })
    await refuses(clear.rekey(), 'INVALID_OPTION', { option: 'encryption' })
    const ring = ringOf('a')
    await using replica = await openReplica({ region: 'a', location: ':memory:', encryption: ring })
    const { id } = await replica.create({ n: 1 })
    await refuses(replica.rekey({ keys: { a: 'short' }, active: 'a' }), 'INVALID_OPTION', {
      option: 'encryption.keys.a',
    })
    const provider = { active: 'gone', key: () => Promise.reject(new Error('unreachable')) }
    await refuses(replica.rekey(provider), 'ENCRYPTION_KEY')
    expect(replica.status().encryption).toMatchObject({
      active: 'a',
      ringKeys: ['a'],
      dataKeys: 1,
      failure: expect.stringContaining('"gone"'),
    })
    await replica.rekey()
    expect(replica.status().encryption).toMatchObject({ active: 'a', dataKeys: 1, failure: undefined })
    expect((await replica.get(id))!.data).toEqual({ n: 1 })
  })
})

describe('files of an encrypted region', () => {
  const MARKER = `marker-${randomBytes(12).toString('hex')}`

  /** Files that contain the data, one of its keys, or a session id: while a region is open, and after it is closed. */
  const shown = async (encryption: Encryption | undefined): Promise<string[]> => {
    const [location, copy] = [await emptyPlace(), await emptyPlace()]
    const ids: string[] = []
    // The second opening finds the records of the first in the rows.
    for (let opening = 0; opening < 2; opening++) {
      await using replica = await open(location, encryption)
      for (let n = 0; n < 200; n++) {
        const { id } = await replica.create({ [`${MARKER}-key`]: n, secret: MARKER, bytes: Buffer.from(MARKER) })
        await replica.update(id, { more: MARKER })
        ids.push(id)
      }
      await cp(location, join(copy, `${opening}`), { recursive: true })
    }
    return [...(await filesWith(location, MARKER, ...ids)), ...(await filesWith(copy, MARKER, ...ids))]
  }

  test('no file of an encrypted region contains session data or an id, while it is open or afterwards', async () => {
    expect(await shown(ringOf('a'))).toEqual([])
    // This shows that the search works.
    expect((await shown(undefined)).length).toBeGreaterThan(2)
  })
})

describe('[CRYPT-1] repair of encrypted rows', () => {
  test('[CRYPT-1] a peer repairs an encrypted row that was swapped with another one', async () => {
    const ring = ringOf('a')
    await using regions = await openRegions(['a', 'b'], { disk: true, encryption: ring })
    const ids = await Promise.all(Array.from({ length: 20 }, async (_, n) => (await regions.a.create({ n })).id))
    await regions.settled()
    await regions.shut('a')
    await raw(regions.location('a'), async (storage) => {
      const rows = [...(await rowsOf(storage))].filter(([key]) => key.startsWith('r'))
      expect(rows).toHaveLength(20)
      await putAll(
        storage,
        rows.map(([key], index) => [key, rows[(index + 1) % rows.length]![1]]),
      )
    })
    await regions.reopen('a')
    for (const [n, id] of ids.entries())
      await until(async () => (await regions.a.get(id).catch(() => undefined))?.data.n === n, `session ${n}`)
    expect(regions.a.status().totals.repaired.corrupt).toBe(20)
  })
})

describe('key ring validation', () => {
  test('openReplica refuses an invalid key ring without showing its keys in the error', async () => {
    const secret = 'a'.repeat(64)
    const rings: [ring: unknown, option: string, says?: RegExp][] = [
      [{}, 'encryption.active', /is not set/],
      [{ keys: {}, active: 'a' }, 'encryption.active', /is "a", and keys has none/],
      [{ keys: { a: secret } }, 'encryption.active'],
      [{ keys: { a: secret }, active: 'b' }, 'encryption.active', /is "b", and keys has "a"/],
      [{ keys: { a: secret, b: secret.slice(1) }, active: 'a' }, 'encryption.keys.b', /is a string of 63 characters/],
      [{ keys: { 'a b': secret }, active: 'a' }, 'encryption.keys'],
      [{ keys: { ['x'.repeat(65)]: secret }, active: 'x'.repeat(65) }, 'encryption.active'],
      [{ keys: { a: Buffer.alloc(31) }, active: 'a' }, 'encryption.keys.a', /is 31 bytes. Give 32 bytes/],
      [{ active: 'a', key: secret }, 'encryption.key', /is not a function/],
      [{ active: 'a', key: async () => secret, keys: { a: secret } }, 'encryption.key', /Give one of them/],
      [{ keys: { toString: secret }, active: 'valueOf' }, 'encryption.active'],
      [{ keys: { a: secret }, actve: 'a' }, 'encryption.actve', /Did you mean active\?/],
      [secret, 'encryption'],
    ]
    for (const [encryption, option, says = /./] of rings) {
      const opening = openReplica({ region: 'a', location: ':memory:', encryption: encryption as Encryption })
      const error: Error = await opening.then(
        () => expect.unreachable(JSON.stringify(encryption)),
        (reason) => reason,
      )
      expect(error).toMatchObject({ code: 'INVALID_OPTION', option })
      expect(error.message).toMatch(says)
      expect(error.message).not.toContain('aaaa')
    }
    class Provider {
      readonly active = 'a'
      readonly client = {}
      key = () => Promise.resolve(secret)
    }
    await (await openReplica({ region: 'a', location: ':memory:', encryption: new Provider() })).close()
    for (const key of [secret, Buffer.from(secret, 'hex').toString('base64url'), Buffer.from(secret, 'hex')])
      await (
        await openReplica({ region: 'a', location: ':memory:', encryption: { keys: { a: key }, active: 'a' } })
      ).close()
  })
})
