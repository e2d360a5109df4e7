/** One real round through each transport: two linked servers on LevelDB, and a client of each. */
import { connect } from '@sojourn/client'
import { afterEach, describe, expect, it } from 'vitest'
import { Opened } from '#support/regions/serve.js'
import { type Server, TOKENS } from '#support/regions/servers.js'
import { memcachedOf, redisOf, serveRegions } from '#support/services/protocols.js'

const opened = new Opened()
afterEach(() => opened.close())

describe('a session that is written in one region is read and ended in the other', () => {
  it.each([
    ['a socket', 'ws'],
    ['fetch', 'http'],
  ])('through a client that uses %s', async (_, protocol) => {
    const { eu, us, settled } = await serveRegions()
    const clientOf = async (server: Server) =>
      opened.add(await connect({ url: server.url('clients', protocol), token: TOKENS.write }))
    const inEu = await clientOf(eu)
    const inUs = await clientOf(us)
    const { id } = await inEu.create({ user: 'ada' })
    await settled()
    expect((await inUs.get(id))?.data).toEqual({ user: 'ada' })
    await inUs.end(id)
    await settled()
    expect(await inEu.get(id)).toBeUndefined()
  })

  it("through Redis's protocol", async () => {
    const { eu, us, settled } = await serveRegions()
    const inEu = await redisOf(eu)
    const inUs = await redisOf(us)
    await inEu.call('SET', 'key', 'ada')
    await settled()
    expect(await inUs.call('GET', 'key')).toBe('ada')
    await inUs.call('DEL', 'key')
    await settled()
    expect(await inEu.call('GET', 'key')).toBeNull()
  })

  it("through Memcached's protocol", async () => {
    const { eu, us, settled } = await serveRegions()
    const inEu = await memcachedOf(eu)
    const inUs = await memcachedOf(us)
    await inEu.say('set key 0 0 3', 'ada')
    await settled()
    expect(await inUs.say('mg key v')).toBe('VA 3\r\nada')
    await inUs.say('delete key')
    await settled()
    expect(await inEu.say('mg key v')).toBe('EN')
  })
})
