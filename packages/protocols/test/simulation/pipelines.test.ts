/** Pipelines whose replies wait for a region that is a round trip away, in virtual time. */
import type { Socket } from 'node:net'
import { duplexPair } from 'node:stream'
import { type AnyData, defaultsOf } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { ANYBODY } from '#support/regions/entry-point.js'
import { encoded, RawClient } from '#support/services/protocols.js'
import { withRegions } from '#support/simulation/virtual-regions.js'
import { ProtocolConnection, type ProtocolHost } from '../../src/connection.js'
import { answerAsOwner, Keyspace, PROTOCOL_LIMITS, RedisDialogue } from '../../src/index.js'
import { Rounds } from '../../src/rounds.js'

const LIMITS = { ...defaultsOf(PROTOCOL_LIMITS), maxInFlight: 4, maxBufferedBytes: 8_000, maxBytesInAll: 1_000_000 }
const OPTIONS = { seed: 1, limits: { maxPendingQuorums: 40, maxPendingQuorumBytes: 100_000 } }
const ROUND_TRIP_MS = 400

interface Endpoint {
  readonly region: AnyData
  readonly open: () => RawClient
  readonly sleep: (ms: number) => Promise<unknown>
  /** The most memory that all connections have held. */
  readonly peakBytes: () => number
}

/** The connections have no real sockets, whose delays would make virtual time fly. */
const withEndpoint = (test: (endpoint: Endpoint) => Promise<void>) =>
  withRegions(['eu', 'us'], OPTIONS, async ({ eu, settled }, { hosts, network, time }) => {
    await settled()
    const wire = { ...network.wire('eu', 'us'), latencyMs: ROUND_TRIP_MS / 2 }
    network.setWire('eu', 'us', wire)
    network.setWire('us', 'eu', wire)
    const { clock } = hosts.get('eu')!
    const ask: AnyData = async (request: AnyData) => answerAsOwner(eu, request)
    let [heldBytes, peakBytes] = [0, 0]
    const host: ProtocolHost = {
      ...{ keyspace: new Keyspace({ sessions: eu, ask, peers: () => 1, clock }), rounds: new Rounds(clock) },
      ...{ tokens: ANYBODY, limits: LIMITS, dialogue: RedisDialogue },
      ...{ server: () => ({}) as never, admit() {}, ran() {}, failed() {} },
      heldBytes: () => heldBytes,
      addHeldBytes(bytes) {
        heldBytes += bytes
        peakBytes = Math.max(peakBytes, heldBytes)
      },
    }
    const open = () => {
      const [near, far] = duplexPair() as unknown as [Socket, Socket]
      far.destroySoon = () => far.end()
      new ProtocolConnection(1, far, host).authenticate('')
      return new RawClient(near)
    }
    await test({ region: eu, open, sleep: (ms) => time.sleep(ms), peakBytes: () => peakBytes })
  })

/** Sends the commands in one write. */
const pipeline = (client: RawClient, commands: (string | number)[][]) => {
  const write = client.socket.write.bind(client.socket)
  client.socket.write = () => true
  const replies = Promise.all(commands.map((words) => client.call(...words)))
  client.socket.write = write
  write(commands.map((words) => encoded(...words)).join(''))
  return replies
}

const times = <T>(length: number, make: (index: number) => T) => Array.from({ length }, (_, index) => make(index))

it('connections that pipeline in the same tick share the spare memory', () =>
  withEndpoint(async ({ open, peakBytes }) => {
    const value = 'x'.repeat(10_000)
    await open().call('SET', 'large', value)
    const reads = times(40, () => ['GET', 'large'])
    const replies = await Promise.all(times(8, (job) => pipeline(open(), [['SET', `job${job}`, 1], ...reads])))
    expect(replies).toEqual(times(8, () => ['+OK', ...reads.map(() => value)]))
    expect(peakBytes()).toBeLessThan(LIMITS.maxBytesInAll)
  }))

const LARGE = 'x'.repeat(5_000)

it.each([
  ['large writes', 30, (key: string) => ['SET', key, LARGE]],
  ['small writes to large hashes', 18, (key: string) => ['HSET', key, 'small', 1]],
  ['many writes', 60, (key: string) => ['SET', key, 1]],
  ['many misses', 60, (key: string) => ['GET', key]],
])('a pipeline of %s leaves room for the calls of others', (kind, length, commandFor) =>
  withEndpoint(async ({ region, open, sleep }) => {
    const client = open()
    const keys = times(length, (index) => `key${index}`)
    if (kind.endsWith('hashes')) for (const key of keys) await client.call('HSET', key, 'a', LARGE, 'b', LARGE)
    const replies = pipeline(client, keys.map(commandFor))
    await sleep(ROUND_TRIP_MS / 2)
    const [, receipt, found] = await Promise.all([
      region.create({}, { write: 'all', timeout: '10s' }),
      region.endSubject('ada'),
      region.get('expired'),
    ])
    expect([receipt.regions.us, found]).toEqual(['held', undefined])
    expect((await replies).filter((reply) => String(reply).startsWith('-'))).toEqual([])
  }),
)
