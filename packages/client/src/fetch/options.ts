/** Declares the options of a client that sends its calls over `fetch`. */

import { systemClock, systemRandom } from '@sojourn/core'
import {
  FUNCTION_RULE,
  group,
  isAddress,
  isUnencryptedRemote,
  limit,
  optional,
  refuseOption,
  settingsReader,
  textRule,
  typedOption,
} from '@sojourn/core/edge'
import type { InputOf } from '@sojourn/core/internal'
import { type Fetch, systemFetch } from '@sojourn/net/edge'
import { addressOptions, CLOCK, checkTokenText, RANDOM, TIMEOUT, TOKEN, WHEN_UNAVAILABLE } from '../shared-options.js'

const ADDRESS_RULE = textRule(
  "an address such as 'https://sessions.eu.example.net:7401'",
  (url) => isAddress(url, /^https?:$/) && !/[?#@]/.test(url),
)

export const FETCH_OPTIONS = {
  ...addressOptions(ADDRESS_RULE, '`https://` or `http://`'),
  token: TOKEN,
  timeout: TIMEOUT,
  whenUnavailable: WHEN_UNAVAILABLE,
  tls: optional(
    typedOption<false>('false', { allowed: 'false', takes: (value) => value === false }),
    '`false` allows an `http://` address of another machine, which is not encrypted',
    'only `https://` to other machines',
  ),
  limits: group({
    maxInFlight: limit(4_096, 'Calls waiting for an answer. Beyond it: `OVERLOADED`'),
    maxAnswerBytes: limit(8 * 1024 * 1024, 'Bytes of the answer to one call'),
  }),
  ports: group({
    clock: CLOCK,
    random: RANDOM,
    fetch: optional(typedOption<Fetch>('Fetch', FUNCTION_RULE), 'How requests are sent', "the runtime's `fetch`"),
  }),
}

/** The validated options with their defaults, and with durations in milliseconds. */
export type FetchSettings = Readonly<ReturnType<typeof resolveFetchOptions>>

const readSettings = settingsReader(FETCH_OPTIONS, 'connect')

/** @throws INVALID_OPTION, which names the option */
export const resolveFetchOptions = (given: InputOf<typeof FETCH_OPTIONS>) => {
  const { url, urls, timeout, tls, ports, ...others } = readSettings(given)
  if ((url === undefined) === (urls === undefined)) refuseOption('url', 'give either `url` or `urls`')
  // `fetch` drops the white space at the end of a header.
  checkTokenText(others.token.trimEnd())
  const addresses = urls ?? [url!]
  // `fetch` cannot derive a TLS key from the token, as a WebSocket client does.
  if (tls !== false && addresses.some(isUnencryptedRemote))
    refuseOption(
      url === undefined ? 'urls' : 'url',
      'http:// to another machine is unencrypted. Use https://, or ws:// in Node.js. In a network that you trust, set `tls: false`',
    )
  return {
    ...others,
    urls: addresses.map((address) => address.replace(/\/+$/, '')),
    timeoutMs: timeout,
    clock: ports.clock ?? systemClock,
    random: ports.random ?? systemRandom,
    fetch: ports.fetch ?? systemFetch,
  }
}
