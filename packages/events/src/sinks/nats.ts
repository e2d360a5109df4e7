/** The sink that publishes events to a NATS JetStream stream. */
import type * as JetStream from '@nats-io/jetstream'
import type * as Nats from '@nats-io/transport-node'
import { EVENT_TYPE_PREFIX, type EventSink, eventKind, refuseOption, type SettingsOf } from '@sojourn/core/internal'
import { checkIdentityOr, readText } from '@sojourn/net'
import { certificatesOf, passwordOf, usesTls } from './credentials.js'
import { createSink } from './destination.js'
import { loadJetStream, loadNats } from './drivers.js'
import type { NatsOptions } from './options.generated.js'
import { NATS_OPTIONS } from './options.js'
import { CONTENT_TYPE, type Deliver, SessionQueues } from './session-queues.js'
import { type BrokerUrl, parseBrokerUrl, settingsWithUrl } from './url.js'

type NatsSettings = SettingsOf<typeof NATS_OPTIONS>

const STANDARD_PORT = 4222
const REQUEST_TIMEOUT_MS = 20_000
/** Reserved for headers, which the server counts toward `max_payload`. */
const HEADER_BYTES = 256
/** JetStream's code for a message above the stream's `max_msg_size`. */
const TOO_LARGE_CODE = 10_054

const authOptionsOf = (nats: typeof Nats, url: BrokerUrl, settings: NatsSettings): Nats.ConnectionOptions => {
  const { credentialsFile } = settings
  if (credentialsFile !== undefined)
    return { authenticator: nats.credsAuthenticator(Buffer.from(readText(credentialsFile, 'credentialsFile'))) }
  const pass = passwordOf(url, settings)
  if (url.user && pass) return { user: url.user, pass }
  const token = url.user || pass
  return token ? { token } : {}
}

/**
 * Builds the TLS options. Before 3.5, the driver does not pass a server's IP address to TLS, and Deno then checks the
 * certificate against "localhost". We check it against the configured hosts instead.
 */
const tlsOf = ({ hosts }: BrokerUrl, settings: NatsSettings) => {
  const listed = hosts.map(({ host }) => host)
  const checkServerIdentity: ReturnType<typeof checkIdentityOr> = (host, certificate) =>
    host === 'localhost' ? checkIdentityOr(listed)(listed[0]!, certificate) : checkIdentityOr([])(host, certificate)
  return { ...certificatesOf(settings), checkServerIdentity }
}

const ensureStream = async ({ streams }: JetStream.JetStreamManager, prefix: string, settings: NatsSettings) => {
  if ((await streams.names(`${prefix}.ended`).next()).length > 0) return
  await streams.add({
    name: prefix.replaceAll('.', '_').toUpperCase(),
    subjects: [`${prefix}.*`],
    num_replicas: settings.replicas,
    // In nanoseconds.
    max_age: settings.retention * 1e6,
  })
}

/**
 * Publishes to the subjects `<prefix>.<type>`, with the event's id as `Nats-Msg-Id`.
 * @example natsSink({ url: 'nats://nats.example.net:4222/sessions' })
 * @throws INVALID_OPTION
 */
export const natsSink = (options: NatsOptions): EventSink => {
  const settings = settingsWithUrl(NATS_OPTIONS, 'natsSink', options, '?')
  const url = parseBrokerUrl(settings.url, STANDARD_PORT)
  const prefix = url.path || EVENT_TYPE_PREFIX.slice(0, -1)
  if (!/^[\w-]+(\.[\w-]+)*$/.test(prefix))
    refuseOption('url', 'the prefix of subjects must be words separated by dots, without wildcards')
  const queues = new SessionQueues()
  return createSink('nats', `NATS at ${url.servers}`, settings, async (destination) => {
    const nats = await loadNats()
    const { jetstream } = await loadJetStream()
    const connection = await nats.connect({
      servers: url.servers,
      name: 'sojourn',
      reconnect: false,
      noAsyncTraces: true,
      ...authOptionsOf(nats, url, settings),
      ...(usesTls(settings) && { tls: tlsOf(url, settings) }),
    })
    destination.addResource(connection, () => connection.close())
    const stream = jetstream(connection, { timeout: REQUEST_TIMEOUT_MS })
    if (settings.create) await ensureStream(await stream.jetstreamManager(), prefix, settings)
    const maxBytes = connection.info!.max_payload - HEADER_BYTES
    const deliver: Deliver = async (event) => {
      const body = Buffer.from(JSON.stringify(event))
      if (body.length > maxBytes) return `${body.length} bytes exceed the server's max_payload`
      const subject = `${prefix}.${eventKind(event)}`
      const headers = nats.headers()
      headers.set('Content-Type', CONTENT_TYPE)
      try {
        await stream.publish(subject, body, { msgID: event.id, headers })
        return undefined
      } catch (error) {
        const { code, name, message } = error as JetStream.JetStreamApiError
        if (code === TOO_LARGE_CODE) return message
        throw name === 'JetStreamNotEnabled' ? new Error(`no stream takes the subject ${subject}`) : error
      }
    }
    return (events) => queues.send(events, destination, deliver)
  })
}
