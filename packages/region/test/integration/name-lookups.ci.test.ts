/** Peers, clients and engines, while the DNS lookup of their server's name hangs. */
import { connect } from '@sojourn/client'
import { systemClock as clock, systemRandom as random, type SharedEngine } from '@sojourn/core/internal'
import { igniteEngine } from '@sojourn/engines/ignite'
import { mongodbEngine } from '@sojourn/engines/mongodb'
import { postgresEngine } from '@sojourn/engines/postgres'
import { redisEngine } from '@sojourn/engines/redis'
import { sendHttpRequest } from '@sojourn/net'
import { openReplica } from '@sojourn/replica'
import { expect, it } from 'vitest'
import { freePort } from '#support/free-port.js'
import { holdLookups } from '#support/held-lookups.js'
import { until } from '#support/until.js'

const NAME = 'far.localhost'
const TIMEOUT_MS = 200
const limits = { timeout: TIMEOUT_MS, connectTimeout: TIMEOUT_MS }
const address = `${NAME}:${await freePort()}`

const open = (engine: SharedEngine, location: string) => () => engine.regionAt!(location, { clock, random })

const DIALERS = {
  'a peer': async () => {
    const peers = { us: `ws://${address}` }
    await using replica = await openReplica({
      region: 'eu',
      location: ':memory:',
      secret: 'a secret of the tests',
      peers,
    })
    await replica.create({}, { write: 'all', timeout: TIMEOUT_MS })
  },
  "a client's server": () =>
    connect({ url: `ws://${address}`, token: 'a token of the tests', connectTimeout: TIMEOUT_MS }),
  "a peer's admin port": () =>
    sendHttpRequest(new URL(`http://${address}`), { method: 'GET', path: '/', headers: {}, timeoutMs: TIMEOUT_MS }),
  PostgreSQL: open(postgresEngine(limits), `postgres://shop@${address}/shop`),
  Redis: open(redisEngine(limits), `redis://${address}`),
  'Redis with TLS': open(redisEngine(limits), `rediss://${address}`),
  'Redis Sentinel': open(redisEngine(limits), `redis://${address}?sentinel=shop`),
  MongoDB: open(mongodbEngine(limits), `mongodb://${address}/shop`),
  Ignite: open(igniteEngine(limits), `ignite://${address}`),
}

it.each(Object.entries(DIALERS))('all connections to %s share one lookup of its name', async (_, dial) => {
  await using lookups = holdLookups()
  await Promise.all([dial(), dial(), dial()].map((attempt) => expect(attempt).rejects.toThrow()))
  await until(() => lookups.names().length, 'a lookup')
  expect(lookups.names()).toEqual([NAME])
})
