/** An operator rotates the secret, adds a region and restores a backup, with and without the `subjectKey`. */
import { join } from 'node:path'
import { openRegion, type Region, type RegionOptions } from '@sojourn/region'
import { expect, onTestFinished, test } from 'vitest'
import { freePort } from '#support/free-port.js'
import { sojourn, startSojourn } from '#support/processes/sojourn-process.js'
import { temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

const [OLD, NEW] = ['the secret of the regions until today', 'the secret of the regions from tomorrow']
const ROTATED = { secret: NEW, subjectKey: OLD }
const EVERYWHERE = { write: 'all', timeout: '30s' } as const

const open = async (options: RegionOptions): Promise<Region> => {
  const region = await openRegion({ expectEmpty: true, shards: 2, links: { maxReconnectDelay: '200ms' }, ...options })
  onTestFinished(() => region.close())
  return region
}

test('after a rotation, a new region and a restore, a logout reaches the logins from before', async () => {
  const directory = await temporary()
  const [euAt, usAt, restoredAt, aloneAt, backup] = ['eu', 'us', 'restored', 'alone', 'eu.backup'].map((name) =>
    join(directory, name),
  ) as [string, string, string, string, string]

  let eu = await open({ region: 'eu', location: euAt, secret: OLD })
  const [ada, bob] = [await eu.create({}, { subject: 'ada' }), await eu.create({}, { subject: 'bob' })]
  for (const step of [{ secret: OLD, acceptedSecret: NEW }, { secret: NEW, acceptedSecret: OLD }, { secret: NEW }]) {
    await eu.close()
    eu = await open({ region: 'eu', location: euAt, subjectKey: OLD, ...step })
  }
  expect(await sojourn(['backup', backup, '--location', euAt])).toMatchObject({ code: 0 })

  // A new region with the secret alone is refused.
  const port = await freePort()
  const peers = { us: `ws://127.0.0.1:${port}` }
  const usOptions = { region: 'us', location: usAt, listen: { port }, peers: { eu: null } }
  let us = await open({ ...usOptions, secret: NEW })
  const faults: string[] = []
  us.on('fault', ({ message }) => faults.push(message))
  await eu.close()
  eu = await open({ region: 'eu', location: euAt, peers, ...ROTATED })
  await until(() => faults.some((message) => /no link with "eu".*differ in subjectKey/.test(message)), 'the refusal')
  expect(await us.endSubject('ada')).toEqual({ ended: 0, regions: { us: 'held', eu: 'pending' } })
  await expect(us.get(ada.id)).rejects.toMatchObject({ code: 'UNAVAILABLE' })

  await us.close()
  us = await open({ ...usOptions, ...ROTATED })
  await until(async () => (await us.count()) === 2, 'the sessions in the new region')
  expect(await us.endSubject('ada', EVERYWHERE)).toEqual({ ended: 1, regions: { us: 'held', eu: 'held' } })
  expect(await eu.get(ada.id)).toBeUndefined()

  // A server fetches the logouts since the backup, but not with the secret alone.
  await eu.close()
  expect(await sojourn(['restore', backup, '--location', restoredAt])).toMatchObject({ code: 0 })
  const serveUntil = async (pattern: RegExp, env: object) => {
    const flags = ['--region', 'eu', '--data', restoredAt, '--peers', `us=${peers.us}`, '--admin-port', '0']
    const server = startSojourn(['serve', ...flags], { SOJOURN_SECRET: NEW, ...env })
    await until(() => pattern.test(server.stdout), `the server to log ${pattern}`).finally(() => server.kill('SIGTERM'))
    return (await server.ended).stdout
  }
  expect(await serveUntil(/differ in subjectKey/, {})).not.toContain('"ready"')
  await serveUntil(/"ready"/, { SOJOURN_SUBJECT_KEY: OLD })
  eu = await open({ region: 'eu', location: restoredAt, peers, ...ROTATED })
  expect([await eu.isLive(ada.handle), await eu.isLive(bob.handle)]).toEqual([false, true])
  expect(await eu.endSubject('bob', EVERYWHERE)).toEqual({ ended: 1, regions: { us: 'held', eu: 'held' } })
  expect(await us.get(bob.id)).toBeUndefined()

  // Without peers, only the stored logins show that the key is wrong.
  const restored = await sojourn(['restore', backup, '--location', aloneAt, '--dangerously-serve-at-once'])
  expect(restored).toMatchObject({ code: 0 })
  const alone = await open({ region: 'eu', location: aloneAt, secret: NEW })
  await expect(alone.endSubject('bob')).rejects.toThrow(/Set subjectKey to the previous key/)
  await expect(alone.endSubject('bob', EVERYWHERE)).rejects.toThrow(/Set subjectKey to the previous key/)
  await alone.endAll()
  expect(await alone.endSubject('bob', EVERYWHERE)).toEqual({ ended: 0, regions: { eu: 'held' } })
})

test('a logout notices the one login of a deployment that forgot the key, among many', async () => {
  const options = { region: 'eu', location: await temporary() }
  let eu = await open({ ...options, ...ROTATED })
  await Promise.all(Array.from({ length: 600 }, (_, user) => eu.create({}, { subject: `user ${user}` })))
  await eu.close()
  eu = await open({ ...options, secret: NEW })
  await eu.create({}, { subject: 'ada' })
  await eu.close()
  eu = await open({ ...options, ...ROTATED })
  await expect(eu.endSubject('ada')).rejects.toMatchObject({ option: 'subjectKey' })
  const ended = await sojourn(['end', '--subject', '--location', options.location], {}, 'ada')
  expect(ended).toMatchObject({ code: 2, stderr: expect.stringContaining('Set subjectKey to the previous key') })
})
