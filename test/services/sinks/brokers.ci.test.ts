/** The NATS and RabbitMQ sinks, against real brokers. */
import { execFileSync } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect as connectNats } from '@nats-io/transport-node'
import { connect as connectAmqp } from 'amqplib'
import { type CloudEvent, natsSink, rabbitmqSink, sinkFromUrl } from 'sojourn/events'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, test } from 'vitest'
import { describeSink, sampleEvent } from '#support/contracts/sink-contract.js'
import { hasService, type RunningService, startService } from '#support/services/services.js'
import { behindTls, opened, proxied } from '#support/services/sinks.js'

let places = 0
let server: RunningService

/** Starts the broker for a suite, and declares the tests that are the same for both. */
const useBroker = (service: 'nats' | 'rabbitmq', path: string, refusal: RegExp): void => {
  beforeAll(async () => {
    server = await startService(service)
  })
  afterAll(() => server[Symbol.asyncDispose]())

  it('a broker sink reports a wrong password without showing it', async () => {
    const opening = opened(sinkFromUrl(server.url.replace('for-tests', 'hunter2')))
    await expect(opening).rejects.toThrow(refusal)
    await expect(opening).rejects.not.toThrow('hunter2')
  })

  it('a broker sink can be closed while the broker does not respond', async () => {
    const { url, proxy } = await proxied(server.url)
    const sink = await opened(sinkFromUrl(url + path))
    proxy.stall()
    await Promise.all([expect(sink.send([sampleEvent(1)])).rejects.toThrow('closed'), sink.close()])
  })
}

describe.skipIf(!(await hasService('nats')))('the NATS sink', () => {
  useBroker('nats', '/silent', /Authorization/)

  const messagesIn = async (stream: string) => {
    const { host, username, password } = new URL(server.url)
    const connection = await connectNats({ servers: host, user: username, pass: password })
    onTestFinished(() => connection.close())
    const { streams } = await jetstreamManager(connection, { timeout: 120_000 })
    const { messages: length } = (await streams.info(stream)).state
    return Promise.all(Array.from({ length }, async (_, at) => (await streams.getMessage(stream, { seq: at + 1 }))!))
  }

  const newPlace = async () => {
    const name = `S${++places}`
    const { url, interrupt } = await proxied(server.url)
    const received = async () => (await messagesIn(name)).map((message) => message.json<CloudEvent>())
    return { sink: natsSink({ url: `${url}/${name}` }), received, interrupt }
  }
  describeSink('contract', newPlace, { describe, test })

  it('the NATS sink stores a repeated event once, and rejects one that is too large', async () => {
    const sink = await opened(natsSink({ url: server.url }))
    const large = sampleEvent(2, { data: { device: 'x'.repeat(2 ** 20) } })
    await sink.send([sampleEvent(1)])
    expect(await sink.send([large, sampleEvent(1)])).toEqual([
      { id: large.id, reason: expect.stringContaining('max_payload') },
    ])
    const stored = (await messagesIn('SOJOURN_SESSION')).map(({ subject, header }) => [
      subject,
      header.get('Nats-Msg-Id'),
    ])
    expect(stored).toEqual([['sojourn.session.ended', sampleEvent(1).id]])
  })

  it('the NATS sink fails if no stream takes the subject, or if TLS is requested and the server has none', async () => {
    const sink = await opened(sinkFromUrl(`${server.url}/nowhere?create=false`))
    await expect(sink.send([sampleEvent(1)])).rejects.toThrow('no stream takes the subject nowhere.ended')
    await expect(opened(sinkFromUrl(`${server.url}?tls`))).rejects.toThrow(/tls/i)
  })

  it.each([
    ['127.0.0.1', 'IP:127.0.0.1', true],
    ['127.0.0.1', 'DNS:localhost', false],
    ['localhost', 'DNS:localhost', true],
    ['localhost', 'IP:127.0.0.1', false],
  ])(
    'the NATS sink accepts only a certificate for the dialed host: %s with a certificate for %s gives %s',
    async (host, name, isTaken) => {
      const directory = await mkdtemp(join(tmpdir(), 'sojourn-nats-'))
      onTestFinished(() => rm(directory, { recursive: true }))
      const [caFile, key] = [join(directory, 'cert'), join(directory, 'key')]
      const request = `req -x509 -nodes -newkey ed25519 -subj /CN=nats -addext subjectAltName=${name}`
      execFileSync('openssl', [...request.split(' '), '-keyout', key, '-out', caFile], { stdio: 'pipe' })
      await using secure = await startService('nats', '--tls', '--tlscert', caFile, '--tlskey', key)
      const opening = opened(natsSink({ url: secure.url.replace('127.0.0.1', host), caFile }))
      if (isTaken) await opening
      else await expect(opening).rejects.toThrow(/does not match/)
    },
  )
})

describe.skipIf(!(await hasService('rabbitmq')))('the RabbitMQ sink', () => {
  useBroker('rabbitmq', '?exchange=silent', /ACCESS.REFUSED/)

  const newPlace = async () => {
    const queue = `q${++places}`
    const { url, interrupt } = await proxied(server.url)
    const events: CloudEvent[] = []
    const received = async () => {
      const connection = await connectAmqp(server.url, { noDelay: true })
      onTestFinished(() => connection.close())
      const channel = await connection.createChannel()
      for (let message = await channel.get(queue); message; message = await channel.get(queue)) {
        const event: CloudEvent = JSON.parse(message.content.toString())
        expect(message).toMatchObject({
          fields: { routingKey: event.type },
          properties: { messageId: event.id, deliveryMode: 2 },
        })
        events.push(event)
      }
      return events
    }
    return { sink: rabbitmqSink({ url, exchange: queue, queue }), received, interrupt }
  }
  describeSink('contract', newPlace, { describe, test })

  it('the RabbitMQ sink does not count an event as delivered if it is routed to no queue', async () => {
    const send = async (query: string) =>
      (await opened(sinkFromUrl(`${server.url}/%2F?${query}`))).send([sampleEvent(1)])
    await expect(send('create=false')).rejects.toThrow("no exchange 'sojourn'")
    await expect(send('')).rejects.toThrow('no queue is bound')
    expect(await send('unroutable=reject')).toMatchObject([{ id: sampleEvent(1).id }])
  })

  it("the RabbitMQ sink verifies the broker's certificate", async () => {
    const { url, caFile } = await behindTls(server.url)
    await expect(opened(rabbitmqSink({ url, tls: true }))).rejects.toThrow(/certificate/)
    expect(
      await (await opened(rabbitmqSink({ url, caFile, exchange: 'tls', queue: 'tls' }))).send([sampleEvent(1)]),
    ).toEqual([])
  })
})
