/** Takeovers in MongoDB. A write has no transaction, so its owner may be replaced between any two statements. */
import { type RowWrite, type SojournError, type Storage, systemClock, systemRandom } from '@sojourn/core/internal'
import { mongodbEngine } from '@sojourn/engines/mongodb'
import { Collection, MongoClient } from 'mongodb'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { freshIn, useServer } from '#support/services/engine-contract.js'
import { hasService } from '#support/services/services.js'
import { until } from '#support/until.js'

const connect = async (location: string) => {
  const options = {
    region: 'eu',
    member: { id: 'any', address: '' },
    shards: 1,
    leaseMs: 1,
    clock: systemClock,
    random: systemRandom,
  }
  const region = await mongodbEngine({ timeout: '4m', connectTimeout: '2m' }).connect(location, options)
  onTestFinished(() => region.close())
  return region
}

const takeOver = async (location: string): Promise<Storage> => {
  const region = await connect(location)
  return until(() => region.open(0), 'the shard')
}

const documentsIn = (location: string, collection: string): Promise<number> => {
  const [url, prefix] = location.split('?prefix=')
  const client = new MongoClient(url!)
  return client
    .db()
    .collection(prefix + collection)
    .countDocuments()
    .finally(() => client.close())
}

/** Runs `meanwhile` just before the next call of `method` on `collection`. */
const pauseBefore = (method: 'insertMany' | 'deleteMany', collection: string, meanwhile: () => Promise<void>) => {
  const original = Collection.prototype[method]
  const spy = vi.spyOn(Collection.prototype, method).mockImplementation(async function (
    this: Collection,
    ...args: unknown[]
  ) {
    if (this.collectionName.endsWith(collection)) {
      spy.mockRestore()
      await meanwhile()
    }
    return Reflect.apply(original, this, args)
  })
  onTestFinished(() => spy.mockRestore())
}

const write = ({ rows }: Storage, values: Record<string, string | null>) =>
  rows.write(
    Object.entries(values).map(
      ([key, value]): RowWrite =>
        value === null
          ? { type: 'del', key: Buffer.from(key) }
          : { type: 'put', key: Buffer.from(key), value: Buffer.from(value) },
    ),
    true,
  )

describe.runIf(await hasService('mongod'))('[PROC-4] replaced shard owners in MongoDB', () => {
  const server = useServer('mongod')

  it.each([
    ['its versions', 'insertMany', 'rows', 'STORE_FENCED', ['old', 'old', undefined, undefined]],
    ['its commit', 'insertMany', 'logs', 'STORE_FENCED', ['old', 'old', undefined, undefined]],
    ['its cleanup', 'deleteMany', 'rows', undefined, ['new', undefined, 'new', undefined]],
  ] as const)(
    'a shard owner that is replaced just before %s writes all rows or none, and leaves no stale documents',
    async (_, method, collection, code, expected) => {
      const location = freshIn(server().url)
      const former = await takeOver(location)
      await write(former, { a: 'old', b: 'old', d: 'old' })
      let next!: Storage
      const read = () =>
        Promise.all([...'abcd'].map(async (key) => (await next.rows.get(Buffer.from(key)))?.toString()))
      pauseBefore(method, collection, async () => {
        next = await takeOver(location)
        await write(next, { d: null })
        expect(await read()).toEqual(expected)
      })
      expect(
        await write(former, { a: 'new', b: null, c: 'new', d: 'new' }).catch((error: SojournError) => error.code),
      ).toBe(code)
      expect(await read()).toEqual(expected)
      await takeOver(location)
      expect(await documentsIn(location, 'rows')).toBe(2)
    },
  )

  it("replacing a shard's owner many times leaves a bounded number of fence documents", async () => {
    const location = freshIn(server().url)
    await write(await takeOver(location), { a: 'kept' })
    const region = await connect(location)
    for (let count = 0; count < 105; count++) await (await until(() => region.open(0), 'the shard')).close()
    expect(`${await (await takeOver(location)).rows.get(Buffer.from('a'))}`).toBe('kept')
    expect(await documentsIn(location, 'logs')).toBeLessThan(205)
  })

  it("a replaced owner's append is fenced, even if the next owner has already dropped those journal entries", async () => {
    const location = freshIn(server().url)
    const former = await takeOver(location)
    pauseBefore('insertMany', 'logs', async () => {
      const { journal } = await takeOver(location)
      for (const after of [0, 1, 2]) await journal.append(after, Buffer.of(after))
      await journal.drop(3)
    })
    await expect(former.journal.append(0, Buffer.of(9))).rejects.toMatchObject({ code: 'STORE_FENCED' })
  })
})
