/** Creates a sink from a URL, so that sinks can be configured with a single string. */
import { type EventSink, refuseOption, SINK_OPTIONS } from '@sojourn/core/internal'
import { fileSink } from './file.js'
import { kafkaSink } from './kafka.js'
import { natsSink } from './nats.js'
import type { FileOptions, KafkaOptions, NatsOptions, RabbitmqOptions, WebhookOptions } from './options.generated.js'
import { FILE_OPTIONS } from './options.js'
import { rabbitmqSink } from './rabbitmq.js'
import { stdoutSink } from './stdout.js'
import { parseQueryOptions, pathOfUrl, splitAtFirst } from './url.js'
import { webhookSink } from './webhook.js'

/** The options of all kinds of sinks. Each kind rejects the options of the others. */
export type AnySinkOptions = Omit<
  FileOptions & KafkaOptions & NatsOptions & RabbitmqOptions & WebhookOptions,
  'url' | 'path'
>

/**
 * Creates the sink that a URL names. Options may follow `?`, or `#` for a webhook, whose query belongs to its endpoint.
 * @example sinkFromUrl('kafka://broker:9092/sessions?types=ended,expired&tls')
 * @throws INVALID_OPTION
 */
export const sinkFromUrl = (rawUrl: string, options: AnySinkOptions = {}): EventSink => {
  const url = String(rawUrl).trim()
  const [base, query] = splitAtFirst(url, '?')
  if (/^kafka:/i.test(url)) return kafkaSink({ ...options, url })
  if (/^nats:/i.test(url)) return natsSink({ ...options, url })
  if (/^amqps?:/i.test(url)) return rabbitmqSink({ ...options, url })
  if (/^https?:/i.test(url)) return webhookSink({ ...options, url })
  if (/^file:/i.test(url))
    return fileSink({ ...parseQueryOptions(query, FILE_OPTIONS), ...options, path: pathOfUrl(base) })
  if (/^(stdout(:(\/\/)?)?|-)$/i.test(base))
    return stdoutSink({ ...parseQueryOptions(query, SINK_OPTIONS), ...options })
  return refuseOption(
    'url',
    'must begin with kafka://, nats://, amqp://, amqps://, https://, http:// or file:, or be stdout',
  )
}
