/**
 * The option tables of all sinks and of archive queries. Validation, the option types and the reference documentation
 * are derived from them.
 */
import {
  choiceRule,
  DURATION_RULE,
  FLAG_RULE,
  HANDLE_RULE,
  isAddress,
  limit,
  option,
  optional,
  RETENTION_RULE,
  required,
  SINK_OPTIONS,
  secretOption,
  textRule,
  typedOption,
  urlRule,
  wholeNumberRule,
} from '@sojourn/core/internal'

const FILE_RULE = textRule('the path of a file')
const CERTIFICATES = {
  caFile: optional(FILE_RULE, 'The certificate authorities to trust', 'those of Node.js'),
  certFile: optional(FILE_RULE, 'A client certificate'),
  keyFile: optional(FILE_RULE, 'The key of the client certificate'),
}

export const BROKER_OPTIONS = {
  ...SINK_OPTIONS,
  password: optional(secretOption(textRule('a password')), 'The password of the user in `url`', 'the one in `url`'),
  passwordFile: optional(FILE_RULE, 'A file with the `password`, read for each connection'),
  tls: option(FLAG_RULE, false, 'Connect with TLS. `caFile` and `certFile` imply it'),
  ...CERTIFICATES,
  create: option(FLAG_RULE, true, 'Create the topic, stream or exchange if it is missing'),
}

export const KAFKA_OPTIONS = {
  url: required(urlRule('kafka://broker:9092/sessions', /^kafka:\/\//i), 'Brokers, separated by commas, and the topic'),
  ...BROKER_OPTIONS,
  sasl: option(
    choiceRule(['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const),
    'PLAIN',
    'How the user in `url` authenticates',
  ),
  compression: option(choiceRule(['none', 'gzip', 'snappy', 'lz4'] as const), 'none', 'The compression of batches'),
  maxBatchBytes: limit(
    1_000_000,
    "Bytes in one request; less if the topic refuses that. An event above this or the topic's limit is rejected",
  ),
  records: option(
    FLAG_RULE,
    false,
    'Write whole sessions to a compacted topic instead of transitions, for `sojourn restore`',
  ),
  recordRetention: option(
    RETENTION_RULE,
    '90d',
    'The retention of a compacted topic that the sink creates. It must exceed `session.maxLifetime`',
  ),
}

export const NATS_OPTIONS = {
  url: required(
    urlRule('nats://server:4222/sessions', /^nats:\/\//i),
    'Servers, separated by commas, and the prefix of subjects',
  ),
  ...BROKER_OPTIONS,
  credentialsFile: optional(FILE_RULE, 'A `.creds` file, instead of a user or token in `url`'),
  replicas: limit(1, 'Copies of a stream that the sink creates', 5),
  retention: option(RETENTION_RULE, '7d', 'How long such a stream keeps events'),
}

const AMQP_NAME = textRule('a name of 1 to 255 bytes', (name) => name !== '' && Buffer.byteLength(name) < 256)

export const RABBITMQ_OPTIONS = {
  url: required(
    urlRule('amqp://user:password@server:5672/vhost', /^amqps?:\/\//i),
    'Servers, separated by commas, and the virtual host',
  ),
  ...BROKER_OPTIONS,
  exchange: option(AMQP_NAME, 'sojourn', 'A durable topic exchange'),
  queue: optional(AMQP_NAME, 'A quorum queue to declare, which receives all events'),
  unroutable: option(
    choiceRule(['retry', 'reject'] as const),
    'retry',
    'An event that no queue takes holds up the sink, or becomes a dead letter',
  ),
}

const isWebhookSecret = (secret: string): boolean => /^(whsec_)?[A-Za-z0-9+/]{32,}={0,2}$/.test(secret)

export const WEBHOOK_OPTIONS = {
  url: required(
    secretOption(textRule('a URL such as https://example.net/hook', (url) => isAddress(url, /^https?:$/))),
    'The endpoint',
  ),
  ...SINK_OPTIONS,
  secret: optional(
    secretOption(
      textRule('whsec_ and at least 24 bytes in Base64: echo whsec_$(openssl rand -base64 32)', (text) =>
        text.trim().split(/\s+/).every(isWebhookSecret),
      ),
    ),
    'Signs requests. During a rotation, give both secrets, separated by a space',
  ),
  secretFile: optional(FILE_RULE, 'A file with the `secret`. One of the two is required'),
  allowPrivate: option(FLAG_RULE, false, 'Allow loopback, private and link-local addresses'),
  timeout: option(DURATION_RULE, '10s', 'How long a request may take'),
  concurrency: limit(8, 'Requests at the same time, each for another session', 256),
  maxAttempts: optional(
    wholeNumberRule(1),
    'Error responses to one event after which it is rejected. 429 and 502 to 504 do not count',
    'no limit',
  ),
  ...CERTIFICATES,
}

export const FILE_OPTIONS = {
  path: required(FILE_RULE, 'The file. Its directory is created if it is missing'),
  ...SINK_OPTIONS,
  maxFileBytes: limit(128 * 1024 * 1024, 'Bytes after which the file is rotated'),
  maxFiles: optional(wholeNumberRule(1), 'Rotated files to keep', 'all'),
}

const DATE_RULE = typedOption<Date>('Date', {
  allowed: 'a valid Date',
  takes: (value) => value instanceof Date && !Number.isNaN(value.getTime()),
})

export const FIND_OPTIONS = {
  subject: optional(textRule('the subject of a login, a string'), 'Only the entries of this user'),
  handle: optional(HANDLE_RULE, 'Only the entries of this session'),
  since: optional(DATE_RULE, 'Only entries at or after this time'),
  until: optional(DATE_RULE, 'Only entries before this time'),
  limit: limit(100, 'The most entries to return', 100_000),
}
