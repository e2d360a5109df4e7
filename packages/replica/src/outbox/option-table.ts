/** The option tables of `events` and `archive`, which are part of the replica's options. */
import {
  ARCHIVE_OPTIONS,
  checkOption,
  DURATION_RULE,
  type EventSink,
  type InputOf,
  limit,
  listRule,
  type Option,
  option,
  optional,
  optionalGroup,
  portRule,
  type SettingsOf,
  SINK_OPTIONS,
  secretOption,
  typedOption,
  wholeNumberRule,
} from '@sojourn/core/internal'

const SINK_METHODS_RULE = portRule('open', 'send', 'close')

/** The rule for a sink. It is secret, because a wrong value may be a URL with a password. */
const SINK_RULE = secretOption(
  typedOption<EventSink>('EventSink', {
    allowed: 'a sink, such as kafkaSink({ url }) or sinkFromUrl(url), or an object with name, open, send and close',
    takes: (value, path, owner) => {
      if (!SINK_METHODS_RULE.takes(value, path, owner)) return false
      for (const [name, rule] of Object.entries({ ...SINK_OPTIONS, maxBatchEvents: wholeNumberRule(1) })) {
        const field = (value as EventSink)[name as keyof EventSink]
        if (field !== undefined || name === 'name') checkOption(field, `${path}.${name}`, rule, owner)
      }
      return true
    },
  }),
)

const SINKS_RULE = secretOption(listRule(SINK_RULE, { allowed: 'an array of sinks, such as [kafkaSink({ url })]' }))

export const EVENT_OPTIONS = {
  retainBytes: optional(
    wholeNumberRule(1),
    'Bytes of the journal that a region keeps for sinks and replays. A sink that falls further behind gets a `gap` event',
    "1 GiB; 32 MiB in `':memory:'`",
  ),
  retainFor: optional(DURATION_RULE, 'How long the journal is kept. At most `erasureInterval`', '`erasureInterval`'),
  takeoverAfter: option(DURATION_RULE, '1m', 'How long a region may be silent before the others deliver its events'),
  timeout: option(DURATION_RULE, '30s', 'How long a sink may take to connect, or to accept a batch'),
  maxRetryDelay: option(DURATION_RULE, '10s', 'The longest pause between attempts to reach a sink'),
  maxBatchEvents: limit(1_000, 'Events in one batch'),
  data: option(
    SINK_OPTIONS.data,
    'none',
    'The session data that `sojourn events` and the admin API show. Each sink has its own list',
  ),
}

export const EVENTS_TABLE = { sinks: option(SINKS_RULE, [], 'The destinations of events'), ...EVENT_OPTIONS }
const EVENTS_GROUP = optionalGroup(
  EVENTS_TABLE,
  'Durable events: an array of sinks, or an object with `sinks` and further options',
  'none are recorded',
)

type EventsInput = readonly EventSink[] | InputOf<typeof EVENTS_TABLE>

export const EVENTS_OPTION: Option<EventsInput, SettingsOf<typeof EVENTS_TABLE> | undefined, false> = {
  ...EVENTS_GROUP,
  isSecret: true,
  allowed: `${SINKS_RULE.allowed}, or ${EVENTS_GROUP.allowed}`,
  type: 'readonly EventSink[] | EventOptions',
  // A single sink that is not in an array is rejected as a whole, not for its first unknown field.
  takes: (value, ...context) =>
    (Array.isArray(value) || 'send' in Object(value) ? SINKS_RULE : EVENTS_GROUP).takes(value, ...context),
  read: (given) =>
    EVENTS_GROUP.read!(Array.isArray(given) ? { sinks: given } : (given as InputOf<typeof EVENTS_TABLE>)),
}

export const ARCHIVE_TABLE = {
  ...ARCHIVE_OPTIONS,
  maxPurgeDelay: option(DURATION_RULE, '1h', 'How long garbage collection waits until the archive has a session'),
}

export const ARCHIVE_OPTION = optionalGroup(ARCHIVE_TABLE, 'Where ended and expired sessions are kept', 'nowhere')
