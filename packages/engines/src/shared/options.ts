/** The options that all database engines share: the password function, timeouts, and the limit on pending requests. */
import {
  DURATION_RULE,
  FUNCTION_RULE,
  limit,
  option,
  optional,
  type SettingsOf,
  secretOption,
  settingsReader,
  typedOption,
} from '@sojourn/core/internal'
import type { EngineOptions } from './options.generated.js'

export type { EngineOptions }

const MIN_RECONNECT_DELAY_MS = 50

type PasswordProvider = () => string | Promise<string>

export const ENGINE_OPTIONS = {
  password: optional(
    secretOption(typedOption<PasswordProvider>('() => string | Promise<string>', FUNCTION_RULE)),
    'Called for each new connection: for a rotated password, or a token that expires',
    'the one in the address',
  ),
  timeout: option(
    DURATION_RULE,
    '10s',
    'How long a request may take, including reconnections. Beyond it: `STORE_FAILED`',
  ),
  connectTimeout: option(DURATION_RULE, '5s', 'How long a server may take to accept a connection'),
  maxReconnectDelay: option(DURATION_RULE, '1s', 'The longest pause between attempts to connect'),
  maxWaiting: limit(10_000, 'Requests waiting for an answer. Beyond it: `OVERLOADED`'),
}

export type EngineSettings = Readonly<ReturnType<typeof toEngineSettings>>

export const toEngineSettings = (options: SettingsOf<typeof ENGINE_OPTIONS>) => ({
  password: options.password,
  timeoutMs: options.timeout,
  connectTimeoutMs: options.connectTimeout,
  /** The longest delay before the second attempt to connect. It doubles with each further attempt. */
  minBackoffMs: Math.min(MIN_RECONNECT_DELAY_MS, options.maxReconnectDelay),
  maxBackoffMs: options.maxReconnectDelay,
  maxWaiting: options.maxWaiting,
})

/** @throws INVALID_OPTION, which names the invalid option and `functionName` */
export const resolveEngineOptions = (options: EngineOptions, functionName: string): EngineSettings =>
  toEngineSettings(settingsReader(ENGINE_OPTIONS, functionName)(options))
