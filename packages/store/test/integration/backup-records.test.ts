/** A store's backup, and the way from it to plain records and back, on which a restore from a Kafka topic rests. */
import { backupOfRecords, type EncodedRecord, fillStore, levelEngine, recordsIn } from '@sojourn/store'
import { afterEach, expect, it } from 'vitest'
import { closeOpened, open, refuses, temporary } from '#support/regions/replica.js'

afterEach(closeOpened)

it('a store that is rebuilt from plain records has all their sessions and tombstones, and takes further writes', async () => {
  const source = await open()
  // More than one chunk of rows.
  const [ended, ...live] = await Promise.all(Array.from({ length: 300 }, (_, n) => source.create({ n, list: [n] })))
  await source.end(ended!.id)
  const records: EncodedRecord[] = []
  for await (const rows of source.rows()) records.push(...recordsIn(rows))

  const location = await temporary()
  await fillStore(levelEngine, location, backupOfRecords(records), { isForeign: true })
  const rebuilt = await open({ location })
  expect(rebuilt.status()).toMatchObject({ sessions: 299, tombstones: 1 })
  for (const { id, data } of live) expect((await rebuilt.get(id))?.data).toEqual(data)
  await refuses(rebuilt.create({}, { id: ended!.id }), 'SESSION_EXISTS', { state: 'ended' })
  const { data } = await rebuilt.update(live[0]!.id, (draft) => void draft.list.push('new'))
  expect(data).toEqual({ n: 1, list: [1, 'new'] })
})

it('a backup whose reader is slower than the writes ends at about the size of the store, with every session', async () => {
  const source = await open()
  const sessions = await Promise.all(Array.from({ length: 600 }, () => source.create({ n: 0 })))
  const records: EncodedRecord[] = []
  for await (const rows of source.rows()) {
    records.push(...recordsIn(rows))
    expect(records.length).toBeLessThan(1.5 * sessions.length)
    await Promise.all(sessions.slice(0, 300).map(({ id }) => source.update(id, (draft) => void draft.n++)))
  }
  expect(new Set(records.map(([key]) => key))).toEqual(new Set(sessions.map(({ handle }) => handle)))
})
