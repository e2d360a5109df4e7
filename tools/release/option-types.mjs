/** Generates interfaces with docstrings from the declared options of the compiled packages. */
import { CLIENT_OPTIONS } from '../../packages/client/dist/options.js'
import { CALL_OPTIONS } from '../../packages/core/dist/api/calls.js'
import { LIMITS } from '../../packages/core/dist/api/limits.js'
import { ARCHIVE_OPTIONS, SINK_OPTIONS } from '../../packages/core/dist/api/sink-options.js'
import { optionsOfGroup } from '../../packages/core/dist/base/options/option-table.js'
import { POSTGRES_OPTIONS } from '../../packages/engines/dist/postgres/options.js'
import { ENGINE_OPTIONS } from '../../packages/engines/dist/shared/options.js'
import {
  FILE_OPTIONS,
  FIND_OPTIONS,
  KAFKA_OPTIONS,
  NATS_OPTIONS,
  RABBITMQ_OPTIONS,
  WEBHOOK_OPTIONS,
} from '../../packages/events/dist/sinks/options.js'
import { LOGOUT_OPTIONS } from '../../packages/identity/dist/logout-options.js'
import {
  CHECK_CSRF_OPTIONS,
  COOKIE_OPTIONS,
  CSRF_TOKEN_OPTIONS,
  ORIGIN_OPTIONS,
  SERIALIZE_OPTIONS,
} from '../../packages/identity/dist/options.js'
import {
  ISSUE_OPTIONS,
  REFRESH_OPTIONS,
  TOKENS_OPTIONS,
  VERIFY_OPTIONS,
} from '../../packages/identity/dist/token-options.js'
import {
  DEVICES_OPTIONS,
  FORMER_OPTIONS,
  KEY_VALUE_OPTIONS,
  MIDDLEWARE_OPTIONS,
} from '../../packages/middleware/dist/options.js'
import { FOLLOW_OPTIONS, LOCK_OPTIONS, STORE_OPTIONS } from '../../packages/middleware/dist/store/options.js'
import { REGION_OPTIONS } from '../../packages/region/dist/option-table.js'
import { REPLICA_OPTIONS } from '../../packages/replica/dist/option-table.js'
import { fallbackOf, textOf } from './option-text.mjs'

const MAX_COLUMNS = 120

const docOf = (option) => {
  const fallback = option.inside && option.fallback ? undefined : fallbackOf(option)
  const text = option.about === '' ? '' : `${textOf(option)}.`
  return `${text}${fallback === undefined ? '' : ` Default: ${fallback}.`}`
}

/** A docstring with line breaks. */
const docstring = (text, indent) => {
  if (text === '') return []
  const whole = `${indent}/** ${text} */`
  if (whole.length <= MAX_COLUMNS) return [whole]
  const lines = [`${indent} *`]
  for (const word of text.split(' ')) {
    const line = `${lines.at(-1)} ${word}`
    if (line.length <= MAX_COLUMNS) lines[lines.length - 1] = line
    else lines.push(`${indent} * ${word}`)
  }
  return [`${indent}/**`, ...lines, `${indent} */`]
}

/** Programs build complete objects of ports and of limits, so a member that came later stays optional. */
const LATER_MEMBERS = ['movedFrom', 'maxBacklogBytes', 'maxRowCacheBytes', 'minBodyBytes', 'minSweepBytes']

/** @param isComplete true if all members are present, as in settings */
const membersOf = (options, indent, isComplete = false) =>
  Object.entries(options).flatMap(([name, option]) => {
    const inside = optionsOfGroup(option)
    const mark = (isComplete && !LATER_MEMBERS.includes(name)) || option.isRequired ? '' : '?'
    const orNone = mark === '' ? '' : ' | undefined'
    const doc = docstring(docOf(option), indent)
    const { type = 'unknown' } = option
    if (inside === undefined || type !== 'object')
      return [
        ...doc,
        `${indent}readonly ${name}${mark}: ${mark !== '' && type.includes('=>') ? `(${type})` : type}${orNone}`,
      ]
    if (option.named !== undefined)
      return [...doc, `${indent}readonly ${name}${mark}: Partial<${option.named}>${orNone}`]
    const end = `}${option.takesFalse ? ' | false' : ''}${orNone}`
    return [...doc, `${indent}readonly ${name}${mark}: {`, ...membersOf(inside, `${indent}  `), `${indent}${end}`]
  })

const interfaceOf = (name, options, isComplete = false) =>
  [`export interface ${name} {`, ...membersOf(options, '  ', isComplete), '}'].join('\n')

const PACKAGES = [
  {
    path: 'packages/core/src/api',
    about: 'The limits of a replica, and the options of the calls of the session API',
    imports: [
      "import type { Duration } from '../base/options/options.js'",
      "import type { EndReason } from '../crdt/record/lifetime.js'",
      "import type { Level } from './consistency.js'",
    ],
    tables: CALL_OPTIONS,
    complete: { Limits: LIMITS },
  },
  {
    path: 'packages/replica/src',
    about: 'The options of a replica',
    imports: [
      "import type { Clock, Duration, EventSink, Level, Limits, Random, Size, StorageEngine, Transport } from '@sojourn/core/internal'",
      "import type { Encryption, Fsync } from '@sojourn/store'",
    ],
    tables: { ReplicaOptions: REPLICA_OPTIONS, EventOptions: optionsOfGroup(REPLICA_OPTIONS.events) },
    complete: { Ports: optionsOfGroup(REPLICA_OPTIONS.ports) },
  },
  {
    path: 'packages/region/src',
    about: 'The options of a region',
    imports: [
      "import type { Clock, Duration, EventSink, Level, Limits, Random, SharedEngine, Size, StorageEngine, Transport } from '@sojourn/core/internal'",
      "import type { EventOptions } from '@sojourn/replica'",
      "import type { Encryption, Fsync } from '@sojourn/store'",
      "import type { ProcessSockets } from './process-sockets.js'",
    ],
    tables: { RegionOptions: REGION_OPTIONS },
    complete: { RegionPorts: optionsOfGroup(REGION_OPTIONS.ports) },
  },
  {
    path: 'packages/engines/src/shared',
    about: 'The options of every engine',
    imports: ["import type { Duration } from '@sojourn/core/internal'"],
    tables: { EngineOptions: ENGINE_OPTIONS },
  },
  {
    path: 'packages/engines/src/postgres',
    about: 'The options of the PostgreSQL engine',
    imports: ["import type { Duration } from '@sojourn/core/internal'"],
    tables: { PostgresOptions: POSTGRES_OPTIONS },
  },
  {
    path: 'packages/client/src',
    about: 'The options of a client',
    imports: [
      "import type { Clock, Duration, Random, Size } from '@sojourn/core/internal'",
      "import type { Fetch } from '@sojourn/net'",
      "import type { ConnectionChange } from './options.js'",
      "import type { Dial, TlsOptions } from './websocket.js'",
    ],
    tables: CLIENT_OPTIONS,
    complete: { ClientLimits: optionsOfGroup(CLIENT_OPTIONS.ClientOptions.limits) },
  },
  {
    path: 'packages/events/src/sinks',
    about: 'The options of the sinks and of the archive',
    imports: ["import type { Duration, EventKind, EventSink } from '@sojourn/core/internal'"],
    tables: {
      SinkOptions: SINK_OPTIONS,
      KafkaOptions: KAFKA_OPTIONS,
      NatsOptions: NATS_OPTIONS,
      RabbitmqOptions: RABBITMQ_OPTIONS,
      WebhookOptions: WEBHOOK_OPTIONS,
      FileOptions: FILE_OPTIONS,
      ArchiveOptions: ARCHIVE_OPTIONS,
      FindOptions: FIND_OPTIONS,
    },
  },
  {
    path: 'packages/middleware/src/store',
    about: 'The options of a `SojournStore`',
    imports: [
      "import type { AnyData, Clock, Duration } from '@sojourn/core/internal'",
      "import type { SaveFailure } from './save-failure.js'",
      "import type { LegacyStore, SyncedStore } from '../adoption/previous-store.js'",
      "import type { AuthOf, SubjectOf } from '../logins/logins.js'",
      "import type { SessionsOption } from '../source/opening.js'",
    ],
    tables: { SojournStoreOptions: STORE_OPTIONS, LockOptions: LOCK_OPTIONS, FollowOptions: FOLLOW_OPTIONS },
  },
  {
    path: 'packages/middleware/src',
    about: 'The options of sessions in web frameworks',
    imports: [
      "import type { AnyData, Clock, Duration, Random } from '@sojourn/core/internal'",
      "import type { DeviceTexts } from './devices/page.js'",
      "import type { SessionCookie, SessionCookieOptions } from '@sojourn/identity'",
      "import type { FormerSessions } from './adoption/adoption.js'",
      "import type { LegacyStore } from './adoption/previous-store.js'",
      "import type { SessionsOption } from './source/opening.js'",
      "import type { AuthOf, SubjectOf } from './logins/logins.js'",
    ],
    tables: {
      UntypedMiddlewareOptions: MIDDLEWARE_OPTIONS,
      DevicesOptions: DEVICES_OPTIONS,
      KeyValueOptions: KEY_VALUE_OPTIONS,
      FormerSessionsOptions: FORMER_OPTIONS,
    },
  },
  {
    path: 'packages/identity/src',
    about: 'The options of cookies, of checks of CSRF, of tokens, and of logout tokens',
    imports: [
      "import type { Clock, Duration, Random } from '@sojourn/core/internal'",
      "import type { CookiePlace } from './cookie-header.js'",
      "import type { SecretKey } from './hmac.js'",
      "import type { LogoutKeys } from './issuer-keys.js'",
      "import type { LogoutSubject } from './logout-claims.js'",
      "import type { TokenSessions } from './sessions.js'",
      "import type { TokenAlgorithm } from './token-algorithms.js'",
      "import type { TokenKeys } from './token-keys.js'",
      "import type { Audience } from './token-options.js'",
    ],
    tables: {
      SessionCookieOptions: COOKIE_OPTIONS,
      SerializeOptions: SERIALIZE_OPTIONS,
      CsrfTokenOptions: CSRF_TOKEN_OPTIONS,
      CheckCsrfOptions: CHECK_CSRF_OPTIONS,
      CheckOriginOptions: ORIGIN_OPTIONS,
      SessionTokensOptions: TOKENS_OPTIONS,
      IssueOptions: ISSUE_OPTIONS,
      VerifyOptions: VERIFY_OPTIONS,
      RefreshOptions: REFRESH_OPTIONS,
      LogoutTokensOptions: LOGOUT_OPTIONS,
    },
  },
]

/** The text of each generated file, by path. */
export const optionTypes = () =>
  new Map(
    PACKAGES.map(({ path, about, imports, tables, complete = {} }) => [
      `${path}/options.generated.ts`,
      `${[
        [...docstring(`${about}. Each build writes them from their declarations.`, ''), ...imports].join('\n'),
        ...Object.entries(complete).map(([name, options]) => interfaceOf(name, options, true)),
        ...Object.entries(tables).map(([name, options]) => interfaceOf(name, options)),
      ].join('\n\n')}\n`,
    ]),
  )
