/** An embedded replica and a server open the same directory one after the other, and find each other's sessions. */
import { mkdir, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { openRegion } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { afterEach, expect, it } from 'vitest'
import { closeOpened, open, temporary } from '#support/regions/replica.js'
import { startServer, TOKENS } from '#support/regions/servers.js'

afterEach(closeOpened)

const isKnown = async (data: string, id: string): Promise<boolean> => {
  const server = await startServer('eu', data)
  try {
    const answer = await server.ask('/session', { token: TOKENS.admin, body: { call: 'get', id } })
    return ((await answer.json()) as { found: boolean }).found
  } finally {
    await server.stop()
  }
}

it("a server can open the store of an embedded replica, and an embedded replica can open a server's store", async () => {
  const data = await temporary()
  const replica = await open({ location: data })
  const { id } = await replica.create({ user: 'ada' })
  await replica.close()
  expect(await isKnown(data, id)).toBe(true)
  const again = await open({ location: data })
  expect((await again.get(id))?.data).toEqual({ user: 'ada' })
})

it("opening a server's data directory as a replica fails with the path of its store, and creates nothing", async () => {
  const data = await temporary()
  const server = await startServer('eu', data)
  await server.stop()
  const refusal = await openReplica({ region: 'eu', location: data }).catch((error: Error) => error.message)
  expect(refusal).toContain(`which keeps its store in ${JSON.stringify(join(data, 'store'))}. Give that one`)
  const replica = await open({ location: join(data, 'store') })
  const { id } = await replica.create({})
  await replica.close()
  expect(await isKnown(data, id)).toBe(true)
})

it("a server can open an app's shards, and an app that opens the server's directory is told where they are", async () => {
  const data = await temporary()
  const location = join(data, 'store')
  const region = await openRegion({ region: 'eu', location, shards: 2 })
  const { id } = await region.create({})
  await region.close()
  expect(await isKnown(location, id)).toBe(true)
  for (const shards of [1, 2])
    await expect(openRegion({ region: 'eu', location: data, shards })).rejects.toThrow('Give that one')
  await expect(openReplica({ region: 'eu', location: data })).rejects.toThrow('Give that one')
  expect(await readdir(data)).not.toContain('shards')
})

it('a region whose name was stored with the quotes of an env file reopens under the unquoted name', async () => {
  const location = await temporary()
  const quoted = await open({ region: '"eu"', location })
  const { id } = await quoted.create({ user: 'ada' })
  await quoted.close()
  const replica = await open({ region: 'eu', location })
  expect((await replica.get(id))?.data).toEqual({ user: 'ada' })
})

it.each([
  '"postgres://app:hunter2@db.test/shop"',
  'jdbc:postgresql://db.test/shop?password=hunter2',
  'REDIS_URL=redis://:hunter2@db.test',
  'host=db.test password=hunter2',
  'app:hunter2@db.test:5432/shop',
  '$DATABASE_URL',
])('a database address is refused as the name of a data directory: %s', async (address) => {
  const parent = await temporary()
  const location = `${parent}/${address}`
  const options = { region: 'eu', location }
  for (const start of [() => openRegion(options), () => openReplica(options), () => startServer('eu', location)]) {
    const refusal = await start().then(String, String)
    expect(refusal).toContain('looks like the address of a database')
    expect(refusal).not.toContain('hunter2')
  }
  expect(await readdir(parent)).toEqual([])
})

it.each([
  ['file:./dev.db', 'has the prefix file:'],
  ['sqlite:dev.db', 'has the prefix sqlite:'],
  ['~/data', 'has a folder named ~'],
])('the location %s opens only if it exists', async (path, cause) => {
  for (const startAndStop of [
    async (location: string) => (await openRegion({ region: 'eu', location })).close(),
    async (location: string) => (await openReplica({ region: 'eu', location })).close(),
    async (location: string) => (await startServer('eu', location)).stop(),
  ]) {
    const location = `${await temporary()}/${path}`
    await expect(startAndStop(location)).rejects.toThrow(cause)
    await mkdir(location, { recursive: true })
    await startAndStop(location)
  }
})

it.each(['data~', '~data', 'profile:eu'])('a new directory may be named %s', async (name) => {
  await using region = await openRegion({ region: 'eu', location: `${await temporary()}/${name}` })
  expect(await region.count()).toBe(0)
})

it('a directory that is named like an address opens if it exists', async () => {
  const location = `${await temporary()}/host=a user=b`
  await mkdir(location)
  await using region = await openRegion({ region: 'eu', location })
  expect(await region.count()).toBe(0)
})
