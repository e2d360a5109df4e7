/** The Kafka sink and restores from a topic, against a real broker. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Admin, ConfigResourceTypes, Consumer, stringDeserializers } from '@platformatic/kafka'
import { readKafka } from '@sojourn/events'
import { connect } from 'sojourn'
import { type CloudEvent, kafkaSink } from 'sojourn/events'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, test } from 'vitest'
import { describeSink, sampleEvent } from '#support/contracts/sink-contract.js'
import { sojourn, startServerProcess } from '#support/processes/sojourn-process.js'
import { SECRET } from '#support/regions/region.js'
import { TOKENS } from '#support/regions/servers.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { hasService, type RunningService, startService } from '#support/services/services.js'
import { opened, scratchDirectory } from '#support/services/sinks.js'
import { until } from '#support/until.js'
import { kafkaTopic } from '../../../packages/events/src/sinks/kafka-topic.js'

const [withKafka, withPostgres] = [await hasService('kafka'), await hasPostgres()]
const ENV = { SOJOURN_SECRET: SECRET, SOJOURN_TOKENS: `tests:admin:${TOKENS.admin}`, SOJOURN_TOKEN: TOKENS.admin }

let kafka: RunningService
let topics = 0
const newTopic = () => `${kafka.url}/topic-${++topics}`

const eventsIn = async (url: string): Promise<CloudEvent[]> => {
  const all: CloudEvent[] = []
  for await (const events of readKafka(url)) all.push(...events)
  return all
}

/** Waits for a topic to exist, to have its leaders, and to meet a condition. */
const untilTopic = (url: string, condition: (events: CloudEvent[]) => boolean = () => true) =>
  until(
    () =>
      eventsIn(url).then(
        (events) => condition(events) && events,
        () => false as const,
      ),
    'the topic',
  )

const createTopic = async (settings: { readonly [name: string]: string } = {}): Promise<string> => {
  const url = newTopic()
  const { clientOptions, topic } = kafkaTopic({ url })
  const admin = new Admin(clientOptions())
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
  await admin.createTopics({ topics: [topic], partitions: 3, configs }).finally(() => admin.close())
  await untilTopic(url)
  return url
}

const answerOf = async (...args: string[]) => {
  const { stdout, stderr, code } = await sojourn([...args, '--json'], ENV)
  expect(code, stderr).toBe(0)
  return JSON.parse(stdout)
}

const newConfig = async (yaml = ''): Promise<string> => {
  const directory = await scratchDirectory()
  const file = join(directory, 'sojourn.yaml')
  await writeFile(file, `region: eu\ndata: ${directory}/data\nadmin: { port: 0 }\nclients: { port: 0 }\n${yaml}`)
  return file
}

const serve = async (config: string) => {
  const server = await startServerProcess(['-c', config, '--restored-dangerously-serve-at-once'], ENV)
  const end = (signal: NodeJS.Signals) => {
    server.kill(signal)
    return server.ended
  }
  onTestFinished(async () => void (await end('SIGKILL')))
  const sessions = await connect({ url: `ws://127.0.0.1:${server.ports.clients}`, token: TOKENS.admin, timeout: '1m' })
  onTestFinished(() => sessions.close())
  return { sessions, end, admin: `--admin=http://127.0.0.1:${server.ports.admin}` }
}

describe.skipIf(!withKafka)('the Kafka sink', () => {
  beforeAll(async () => {
    kafka = await startService('kafka')
  })
  afterAll(() => kafka[Symbol.asyncDispose]())

  const newPlace = async () => {
    const url = await createTopic()
    const restart = () => kafka.run('start').then(() => untilTopic(url))
    return {
      sink: kafkaSink({ url }),
      received: () => eventsIn(url),
      interrupt: () => kafka.run('crash').then(() => restart),
    }
  }
  describeSink('contract', newPlace, { describe, test })

  it('the Kafka sink uses the session handle as message key, and rejects an event that is too large', async () => {
    const url = await createTopic()
    const large = sampleEvent(2, { data: { device: 'x'.repeat(2 ** 20) } })
    for (const compression of ['gzip', 'snappy', 'lz4'] as const)
      expect(await (await opened(kafkaSink({ url, compression }))).send([large, sampleEvent(1)])).toMatchObject([
        { id: large.id },
      ])
    const { clientOptions, topic } = kafkaTopic({ url })
    const consumer = new Consumer({
      ...clientOptions(),
      retries: 400,
      groupId: 'tests',
      deserializers: stringDeserializers,
    })
    onTestFinished(() => consumer.close(true))
    const stream = await consumer.consume({ topics: [topic], mode: 'earliest', autocommit: false, maxWaitTime: 100 })
    const { key, value, headers } = (await stream[Symbol.asyncIterator]().next()).value!
    expect([key, JSON.parse(value), headers.get('content-type')]).toEqual([
      sampleEvent(1).subject,
      sampleEvent(1),
      'application/cloudevents+json',
    ])
  })

  it("the Kafka sink splits a batch above the topic's limit, and rejects only an event that exceeds it alone", async () => {
    const url = await createTopic({ 'max.message.bytes': '8000' })
    const events = Array.from({ length: 60 }, (_, at) =>
      sampleEvent(at, { data: { device: 'x'.repeat(at === 7 ? 9_000 : 900) } }),
    )
    expect(await (await opened(kafkaSink({ url }))).send(events)).toMatchObject([{ id: events[7]!.id }])
    const stored = new Set((await eventsIn(url)).map(({ id }) => id))
    expect(events.filter(({ id }) => !stored.has(id))).toEqual([events[7]])
  })

  it.each(['snappy', 'lz4'])(
    'the Kafka sink reads back a topic that the broker has compressed with %s',
    async (type) => {
      const url = await createTopic({ 'compression.type': type })
      // Several blocks in each partition.
      const events = Array.from({ length: 30 }, (_, at) =>
        sampleEvent(at, { data: { device: `${at} `.repeat(9_000) } }),
      )
      await (await opened(kafkaSink({ url }))).send(events)
      expect(new Set(await eventsIn(url))).toEqual(new Set(events))
    },
  )

  it('the Kafka sink reports a wrong password without showing it, and a missing topic', async () => {
    await expect(opened(kafkaSink({ url: newTopic(), password: 'hunter2' }))).rejects.toThrow(
      /^(?!.*hunter2).*authentication/i,
    )
    await expect(opened(kafkaSink({ url: newTopic(), create: false }))).rejects.toThrow('does not exist')
  })

  it.skipIf(!withPostgres)(
    'the Kafka sink and the archive receive all events of a server that was killed',
    async () => {
      await using postgres = await PostgresServer.start()
      const [events, state] = [newTopic(), newTopic()]
      const config = await newConfig(`shards: 2
events:
  sinks:
    - ${events}
    - { url: "${state}", name: state, records: true }
archive: { to: "${postgres.url}", keep: 90d, data: [/user] }`)
      const first = await serve(config)
      const ada = await first.sessions.create({ user: 'Ada', card: 'private' }, { subject: 'ada', device: 'Firefox' })
      const bob = await first.sessions.create({ user: 'Bob' }, { subject: 'bob' })
      await first.sessions.end(ada.id)
      await first.end('SIGKILL')
      const second = await serve(config)

      const delivered = await untilTopic(events, (all) => all.some(({ type }) => type.endsWith('.ended')))
      expect(delivered.find(({ subject }) => subject === ada.handle)!.type).toBe('sojourn.session.created')
      for (const secret of ['private', ada.id]) expect(JSON.stringify(delivered)).not.toContain(secret)
      await until(async () => {
        const { sinks } = (await answerOf('status', second.admin)).regions.eu.replica.events
        return sinks.archive.behind + sinks.state.behind === 0
      }, 'the sinks')
      expect((await sojourn(['status', second.admin], ENV)).stdout).toMatch(/^eu → archive .* ok$/m)
      const { entries } = await answerOf('archive', 'find', '--subject', 'ada', '--since', '1d', '-c', config)
      expect(entries).toEqual([
        expect.objectContaining({ handle: ada.handle, device: 'Firefox', data: { user: 'Ada' } }),
      ])
      expect(await answerOf('archive', 'forget', '--subject', 'ada', '-c', config)).toEqual({ erased: 1 })
      expect(await second.end('SIGTERM')).toMatchObject({ code: 0, stdout: expect.not.stringContaining('for-tests') })

      const { clientOptions, topic } = kafkaTopic({ url: state })
      const admin = new Admin(clientOptions())
      const resources = [
        { resourceType: ConfigResourceTypes.TOPIC, resourceName: topic, configurationKeys: ['cleanup.policy'] },
      ]
      expect(await admin.describeConfigs({ resources }).finally(() => admin.close())).toMatchObject([
        { configs: [{ value: 'compact,delete' }] },
      ])
      await writeFile(`${config}.location`, postgres.url)
      const restored = await newConfig(`locationFile: ${config}.location\nshards: 2`)
      expect(await answerOf('restore', '--from', state, '-c', restored)).toMatchObject({ sessions: 1, ended: 1 })
      const { sessions, end } = await serve(restored)
      expect([await sessions.get(ada.id), (await sessions.get(bob.id))?.subject]).toEqual([undefined, 'bob'])
      await end('SIGTERM')
      expect((await sojourn(['restore', '--from', events, '-c', await newConfig()])).stderr).toContain(
        'without a record',
      )
    },
  )

  it('a snapshot in Kafka can be restored, and ended sessions stay ended despite older states and compaction', async () => {
    const url = await createTopic({
      'cleanup.policy': 'compact',
      'segment.ms': '100',
      'min.cleanable.dirty.ratio': '0',
    })
    const source = await serve(await newConfig())
    const all = await Promise.all(
      Array.from({ length: 60 }, (_, at) => source.sessions.create({ at }, { subject: `user ${at}` })),
    )
    const snapshot = () => answerOf('events', 'snapshot', '--sink', url, source.admin)
    expect(await snapshot()).toMatchObject({ live: 60, ended: 0 })
    const older = await eventsIn(url)
    await source.sessions.end(all[0]!.id)
    await source.sessions.endSubject('user 1')
    await snapshot()
    // A region that lags writes live states after the ends. Further writes close the segments, for compaction.
    const sink = await opened(kafkaSink({ url }))
    await sink.send(older.map((event) => ({ ...event, region: 'us' })))
    await until(async () => {
      await sink.send(older.map((event) => ({ ...event, region: 'ap' })))
      return (await eventsIn(url)).every(({ region }) => region !== 'us')
    }, 'the compaction')

    const restored = await newConfig()
    expect(await answerOf('restore', '--from', url, '--shards', '4', '-c', restored)).toMatchObject({ shards: 4 })
    const { sessions } = await serve(restored)
    const found = await Promise.all(all.map(async ({ id }) => (await sessions.get(id))?.data))
    expect(found).toEqual(all.map(({ data }, at) => (at < 2 ? undefined : data)))
    expect(await sessions.endSubject('user 2')).toMatchObject({ ended: 1 })
  })
})
