/** Peers, clients and engines, while each DNS lookup takes longer than an attempt to connect may. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { connect } from '@sojourn/client'
import { systemClock as clock, messageOf, systemRandom as random, type SharedEngine } from '@sojourn/core/internal'
import { igniteEngine } from '@sojourn/engines/ignite'
import { mongodbEngine } from '@sojourn/engines/mongodb'
import { postgresEngine } from '@sojourn/engines/postgres'
import { redisEngine } from '@sojourn/engines/redis'
import { sendHttpRequest } from '@sojourn/net'
import { openReplica } from '@sojourn/replica'
import { expect, it } from 'vitest'
import { holdLookups } from '#support/held-lookups.js'
import { until } from '#support/until.js'

const TIMEOUT_MS = 200
const limits = { timeout: TIMEOUT_MS, connectTimeout: TIMEOUT_MS }
const connection = { heartbeat: TIMEOUT_MS / 4, timeout: TIMEOUT_MS }

const open = (engine: SharedEngine, location: string) => engine.regionAt!(location, { clock, random })

/** Each makes an attempt to connect, and rejects with the reason for its failure. */
const DIALERS: Record<string, (address: string) => Promise<unknown>> = {
  peer: async (address) => {
    await using replica = await openReplica({
      region: 'eu',
      location: ':memory:',
      secret: 'a secret of the tests',
      peers: { us: `ws://${address}` },
      links: connection,
    })
    replica.on('fault', () => {})
    throw new Error(await until(() => replica.status().links.us?.lastError?.why, 'a failed attempt'))
  },
  client: (address) =>
    connect({ url: `ws://${address}`, token: 'a token of the tests', connectTimeout: 2 * TIMEOUT_MS, connection }),
  admin: (address) =>
    sendHttpRequest(new URL(`http://${address}`), { method: 'GET', path: '/', headers: {}, timeoutMs: TIMEOUT_MS }),
  postgres: (address) => open(postgresEngine(limits), `postgres://shop@${address}/shop`),
  redis: (address) => open(redisEngine(limits), `redis://${address}`),
  sentinel: (address) => open(redisEngine(limits), `redis://${address}?sentinel=shop`),
  mongodb: (address) => open(mongodbEngine(limits), `mongodb://${address}/shop`),
  ignite: (address) => open(igniteEngine(limits), `ignite://${address}`),
}

it.each(Object.entries(DIALERS))('%s: a timeout names DNS, and the late answer is used', async (name, dial) => {
  await using lookups = holdLookups()
  let isReached = false
  await using server = createServer((socket) => {
    isReached = true
    socket.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const host = `slow-${name}.localhost`
  const attempt = () => dial(`${host}:${(server.address() as AddressInfo).port}`).then(String, messageOf)

  await until(async () => (await attempt()).includes(`the DNS lookup of ${host}`), 'an error that names DNS')
  expect(isReached).toBe(false)
  await lookups.answer([{ address: '127.0.0.1', family: 4 }])
  // An attempt that was still waiting may connect now. Only a later one counts, whose own lookup gets no answer.
  await attempt()
  isReached = false
  await until(() => attempt().then(() => isReached), 'a connection')
})
