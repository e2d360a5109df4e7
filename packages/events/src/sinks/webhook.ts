/** The sink that posts each event to an HTTP endpoint, signed according to the Standard Webhooks specification. */
import { createHmac } from 'node:crypto'
import {
  type CloudEvent,
  checkOption,
  type EventSink,
  refuseOption,
  SojournError,
  VERSION,
} from '@sojourn/core/internal'
import { openEndpoint, readText } from '@sojourn/net'
import { certificatesOf } from './credentials.js'
import { createSink } from './destination.js'
import type { WebhookOptions } from './options.generated.js'
import { WEBHOOK_OPTIONS } from './options.js'
import { CONTENT_TYPE, type Deliver, SessionQueues } from './session-queues.js'
import { settingsWithUrl } from './url.js'

/** Statuses that reject an event for good. 400 is excluded, because many endpoints use it for a wrong signature. */
const REJECTING_STATUSES = [413, 422]
/** Statuses that mean the endpoint is overloaded or down. They do not count toward `maxAttempts`. */
const UNAVAILABLE_STATUSES = [429, 502, 503, 504]
const MAX_RETRY_AFTER_MS = 5 * 60_000
/** Keeps batches small, so that even a slow endpoint finishes one within the region's timeout for a batch. */
const EVENTS_PER_CONNECTION = 16

const readSigningKeys = ({ secret, secretFile }: Pick<WebhookOptions, 'secret' | 'secretFile'>): Buffer[] => {
  if ((secret === undefined) === (secretFile === undefined))
    refuseOption('secret', `give either secret or secretFile, with ${WEBHOOK_OPTIONS.secret.allowed}`)
  const text = secret ?? readText(secretFile!, 'secretFile')
  checkOption(text, 'secret', WEBHOOK_OPTIONS.secret)
  return text
    .trim()
    .split(/\s+/)
    .map((encoded) => Buffer.from(encoded.replace(/^whsec_/, ''), 'base64'))
}

const headersOf = ({ id }: CloudEvent, body: string, keys: readonly Buffer[], now: number) => {
  const seconds = Math.floor(now / 1_000)
  const sign = (key: Buffer) => `v1,${createHmac('sha256', key).update(`${id}.${seconds}.${body}`).digest('base64')}`
  return {
    'content-type': CONTENT_TYPE,
    'user-agent': `sojourn/${VERSION}`,
    'webhook-id': id,
    'webhook-timestamp': seconds,
    'webhook-signature': keys.map(sign).join(' '),
  }
}

/** Parses a Retry-After header, which is either a number of seconds or a date. */
const retryAfterMs = (header: string, now: number): number =>
  Math.min(MAX_RETRY_AFTER_MS, (/^\d+$/.test(header) ? Number(header) * 1_000 : Date.parse(header) - now) || 0)

/**
 * Posts each event to an endpoint, with the headers of Standard Webhooks.
 * @example webhookSink({ url: 'https://fraud.example.net/sessions', secret: process.env.WEBHOOK_SECRET })
 * @throws INVALID_OPTION
 */
export const webhookSink = (options: WebhookOptions): EventSink => {
  const settings = settingsWithUrl(WEBHOOK_OPTIONS, 'webhookSink', options, '#')
  const { allowPrivate, timeout: timeoutMs, concurrency, maxAttempts = Number.POSITIVE_INFINITY } = settings
  const url = new URL(settings.url)
  // Called here only to reject an invalid secret at once. Each connection reads the keys again.
  readSigningKeys(settings)
  const queues = new SessionQueues()
  const failedAttempts = new WeakMap<CloudEvent, number>()
  let pausedUntil = Number.NEGATIVE_INFINITY
  const properties = { ...settings, maxBatchEvents: concurrency * EVENTS_PER_CONNECTION }
  return createSink('webhook', `the webhook at ${url.host}`, properties, async (destination) => {
    const { clock } = destination
    const keys = readSigningKeys(settings)
    const endpoint = await openEndpoint(url, { clock, timeoutMs, allowPrivate, tls: certificatesOf(settings) })
    destination.addResource(endpoint, () => endpoint.close())
    const deliver: Deliver = async (event) => {
      if (clock.monotonic() < pausedUntil) throw new SojournError('SINK_FAILED', 'asked for a pause with Retry-After')
      const body = JSON.stringify(event)
      const { statusCode = 0, headers } = await endpoint.post(headersOf(event, body, keys, clock.now()), body)
      if (statusCode >= 200 && statusCode < 300) return undefined
      const reason = `answered ${statusCode}${headers.location ? ', and redirects are not followed' : ''}`
      if (headers['retry-after']) pausedUntil = clock.monotonic() + retryAfterMs(headers['retry-after'], clock.now())
      if (UNAVAILABLE_STATUSES.includes(statusCode)) throw new SojournError('SINK_FAILED', reason)
      failedAttempts.set(event, (failedAttempts.get(event) ?? 0) + 1)
      if (REJECTING_STATUSES.includes(statusCode) || failedAttempts.get(event)! >= maxAttempts) return reason
      throw new SojournError('SINK_FAILED', reason)
    }
    return (events) => queues.send(events, destination, deliver, concurrency)
  })
}
