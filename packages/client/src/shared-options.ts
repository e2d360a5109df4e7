/** Declares the options that clients have in common, over WebSockets and over `fetch`. */

import {
  choiceRule,
  DURATION_RULE,
  listRule,
  option,
  optional,
  portRule,
  refuseOption,
  secretOption,
  textRule,
  typedOption,
} from '@sojourn/core/edge'
import type { Clock, Random } from '@sojourn/core/internal'
import { MAX_TOKEN_BYTES } from '@sojourn/wire/edge'

/** Declares `url` and `urls`. */
export const addressOptions = (rule: ReturnType<typeof textRule>, schemes: string) => ({
  url: optional(rule, `The address of a server's clients port, ${schemes}. Give this or \`urls\``, 'none'),
  urls: optional(
    listRule(rule, { allowed: `an array of addresses, the nearest first: each ${rule.allowed}`, min: 1 }),
    'Addresses of several servers, the nearest first. The client fails over, and returns to a nearer one',
    'none',
  ),
})

const isWithinTokenLimit = (token: string): boolean => new TextEncoder().encode(token).length <= MAX_TOKEN_BYTES

export const TOKEN = option(
  secretOption(textRule(`a text of at most ${MAX_TOKEN_BYTES} bytes`, isWithinTokenLimit)),
  '',
  'Authenticates the client',
)

/**
 * Refuses the invisible characters that an editor or a paste adds, for which a server could only report an unknown
 * token. The final line break of a file is no mistake.
 * @throws INVALID_OPTION
 */
export const checkTokenText = (token: string): void => {
  const text = token.endsWith('\n') ? token.trimEnd() : token
  if (text.startsWith('\uFEFF'))
    refuseOption('token', 'begins with a byte-order mark (BOM). Save its file as UTF-8 without one, or call trim()')
  if (text !== text.trim()) refuseOption('token', 'begins or ends with white space. Remove that, or call trim()')
}

export const TIMEOUT = option(
  DURATION_RULE,
  '5s',
  "How long a call may take, including retries. A call's own `timeout` is added",
)

export const WHEN_UNAVAILABLE = option(
  choiceRule(['fail', 'wait']),
  'fail',
  'When no server has been reachable for two seconds, calls fail at once with `UNAVAILABLE`, or wait until their timeout. A write that was already sent always waits',
)

/**
 * How long all addresses must fail before that counts as an outage. A load balancer may still send connections to a
 * server that has stopped, although others are running.
 */
export const outageAfterMs = (timeoutMs: number): number => Math.min(2_000, timeoutMs / 2)

export const CLOCK = optional(
  typedOption<Clock>('Clock', portRule('now', 'monotonic', 'after', 'soon', 'endOfTurn')),
  'Time and timers',
  "the system's",
)

export const RANDOM = optional(typedOption<Random>('Random', portRule('bytes')), 'Entropy', "the system's")

export const TIMEOUT_TEXT = "the server did not answer in time. Check its load, or raise the client's `timeout`"
