/** The sink that publishes events to a RabbitMQ exchange, with publisher confirms. */

import { type EventSink, SojournError } from '@sojourn/core/internal'
import { sharedLookup } from '@sojourn/net'
import type * as Amqp from 'amqplib'
import { certificatesOf, passwordOf, usesTls } from './credentials.js'
import { createSink } from './destination.js'
import { loadAmqp } from './drivers.js'
import type { RabbitmqOptions } from './options.generated.js'
import { RABBITMQ_OPTIONS } from './options.js'
import { CONTENT_TYPE, type Deliver, SessionQueues } from './session-queues.js'
import { parseBrokerUrl, settingsWithUrl } from './url.js'

const STANDARD_PORTS = { amqp: 5672, amqps: 5671 }
const CONNECT_TIMEOUT_MS = 20_000
const CLOSE_TIMEOUT_MS = 1_000

const createPublisher = (channel: Amqp.ConfirmChannel, exchange: string, unroutable: 'retry' | 'reject'): Deliver => {
  // The server confirms even an unroutable message, but returns it to the publisher first.
  const returnedIds = new Set<unknown>()
  channel.on('return', ({ properties }) => returnedIds.add(properties.messageId))
  // Pending confirms only fail with "channel closed", so remember the real cause.
  let channelError: Error | undefined
  channel.on('error', (error) => {
    channelError = error
  })
  return async (event) => {
    const { id, type } = event
    const properties = { messageId: id, type, contentType: CONTENT_TYPE, persistent: true, mandatory: true }
    const body = Buffer.from(JSON.stringify(event))
    const error = await new Promise((resolve) => channel.publish(exchange, type, body, properties, resolve))
    if (error) throw channelError ?? error
    if (!returnedIds.delete(id)) return undefined
    const reason = `no queue is bound to the exchange ${exchange} for ${type}`
    if (unroutable === 'reject') return reason
    throw new SojournError('SINK_FAILED', `${reason}. Bind one, or set queue, types or unroutable`)
  }
}

/**
 * Publishes persistent messages, with the event's type as the routing key and its id as the message id.
 * @example rabbitmqSink({ url: 'amqps://app:password@mq.example.net/shop', queue: 'sessions' })
 * @throws INVALID_OPTION
 */
export const rabbitmqSink = (options: RabbitmqOptions): EventSink => {
  const settings = settingsWithUrl(RABBITMQ_OPTIONS, 'rabbitmqSink', options, '?')
  const { exchange, queue } = settings
  const protocol = /^amqps/i.test(settings.url) || usesTls(settings) ? 'amqps' : 'amqp'
  const url = parseBrokerUrl(settings.url, STANDARD_PORTS[protocol])
  const queues = new SessionQueues()
  let connectionCount = 0
  return createSink('rabbitmq', `RabbitMQ at ${url.servers}`, settings, async (destination) => {
    const { connect } = await loadAmqp()
    // Each reconnection tries the next server.
    const { host: hostname, port } = url.hosts[connectionCount++ % url.hosts.length]!
    const login = url.user && { username: url.user, password: passwordOf(url, settings) ?? '' }
    let connection: Amqp.ChannelModel | undefined
    // The driver's close waits for a response, so abort the socket if the server stays silent.
    const { signal } = destination.addResource(new AbortController(), (controller) => {
      destination.clock.after(CLOSE_TIMEOUT_MS, () => controller.abort())
      return connection?.close()
    })
    connection = await connect({ protocol, hostname, port, vhost: encodeURIComponent(url.path || '/'), ...login }, {
      ...certificatesOf(settings),
      timeout: CONNECT_TIMEOUT_MS,
      lookup: sharedLookup,
      noDelay: true,
      signal,
    } as Amqp.SocketOptions)
    // Without a listener, a lost connection would crash the process. The next call reports the error.
    connection.on('error', () => {})
    const channel = await connection.createConfirmChannel()
    const deliver = createPublisher(channel, exchange, settings.unroutable)
    await (settings.create ? channel.assertExchange(exchange, 'topic') : channel.checkExchange(exchange))
    if (queue !== undefined) {
      await channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } })
      await channel.bindQueue(queue, exchange, '#')
    }
    return (events) => queues.send(events, destination, deliver)
  })
}
