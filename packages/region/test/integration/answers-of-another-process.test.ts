/** The answers of another process share one buffer, so nothing that a caller gets may point into it. */
import { openRegion } from '@sojourn/region'
import { expect, it } from 'vitest'
import { temporary } from '#support/regions/replica.js'

it('sessions and lists from another process keep their data while further answers arrive', async () => {
  const options = { region: 'eu', location: await temporary(), expectEmpty: true }
  await using owner = await openRegion(options)
  await using other = await openRegion({ ...options, processes: { runsShards: false } })
  const dataOf = (n: number) => ({ n, lines: [`${n}`.repeat(200)], bytes: new Uint8Array(50).fill(n) })
  const created = await Promise.all(Array.from({ length: 20 }, (_, n) => other.create(dataOf(n))))
  const { id: filler } = await owner.create({ text: 'x'.repeat(50_000) })
  const read = await Promise.all(created.map(({ id }) => other.get(id)))
  const listed = []
  for await (const { data } of other.sessions()) {
    if ('n' in data) listed.push(data)
    await other.get(filler)
  }
  const expected = created.map((_, n) => dataOf(n))
  expect(listed.sort((a, b) => Number(a.n) - Number(b.n))).toEqual(expected)
  expect(read.map((session) => session?.data)).toEqual(expected)
  expect(created.map(({ data }) => data)).toEqual(expected)
})
