/** A call about many sessions reaches another process's shard over a connection whose token names that shard. */
import { openRegion } from '@sojourn/region'
import { expect, it, onTestFinished } from 'vitest'
import { temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'

it("on a directory, a process lists a user's sessions in the shards of another process", async () => {
  const opened = new Opened()
  onTestFinished(() => opened.close())
  const options = { region: 'eu', location: await temporary(), shards: 2, secret: 'a secret of the tests' }
  const owner = opened.add(await openRegion(options))
  const caller = opened.add(await openRegion({ ...options, processes: { runsShards: false } }))
  const { handle } = await owner.create({}, { subject: 'ada' })
  expect(await Array.fromAsync(caller.sessionsOf('ada'))).toMatchObject([{ handle }])
})
