/** Turns the URL and options of a Kafka topic into client options, for both the sink and the reader. */
import type * as Kafka from '@platformatic/kafka'
import { refuseOption } from '@sojourn/core/internal'
import { certificatesOf, passwordOf, usesTls } from './credentials.js'
import type { KafkaOptions } from './options.generated.js'
import { KAFKA_OPTIONS } from './options.js'
import { parseBrokerUrl, settingsWithUrl } from './url.js'

const STANDARD_PORT = 9092
/** The driver retries long enough for a leader election. After that, the region sends the batch again later. */
const RETRY_OPTIONS = { timeout: 20_000, connectTimeout: 20_000, retries: 8, retryDelay: 250 }

/** Validates the options, and returns the topic with a factory for client options. @throws INVALID_OPTION */
export const kafkaTopic = (options: KafkaOptions) => {
  const settings = settingsWithUrl(KAFKA_OPTIONS, 'kafkaSink', options, '?')
  const url = parseBrokerUrl(settings.url, STANDARD_PORT)
  if (!/^[\w.-]{1,249}$/.test(url.path))
    refuseOption('url', 'must end with a topic of letters, digits, ".", "_" and "-": kafka://broker:9092/sessions')
  const clientOptions = (): Kafka.BaseOptions => ({
    clientId: 'sojourn',
    bootstrapBrokers: url.hosts,
    ...RETRY_OPTIONS,
    ...(url.user && {
      sasl: { mechanism: settings.sasl, username: url.user, password: passwordOf(url, settings) ?? '' },
    }),
    ...(usesTls(settings) && { tls: certificatesOf(settings) }),
  })
  return { topic: url.path, destinationName: `Kafka at ${url.servers}`, settings, clientOptions }
}
