/** Parses the URLs of sinks, and the options in them. Errors never include a URL, because it may contain a password. */
import {
  type GivenOf,
  type Option,
  type Options,
  refuseOption,
  type SettingsOf,
  settingsReader,
} from '@sojourn/core/internal'

export const decoded = (text: string): string => {
  try {
    return decodeURIComponent(text)
  } catch {
    return refuseOption('url', 'has a "%" that begins no encoded character; write "%" as "%25"')
  }
}

/** Splits a text at the first separator. */
export const splitAt = (text: string, separator: string): [before: string, after?: string] => {
  const at = text.indexOf(separator)
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + 1)]
}

/** Converts the text of an option to its type. Invalid text is returned unchanged, so that validation rejects it. */
const fromText = (text: string, option: Option | undefined): unknown => {
  const word = option?.words?.find((each) => each.toLowerCase() === text.toLowerCase())
  if (word !== undefined) return word
  if (option?.kind === 'list') return text.split(',')
  if (option?.kind === 'boolean' && /^(true|false|)$/.test(text)) return text !== 'false'
  return option?.kind !== undefined && /^\d+$/.test(text) ? Number(text) : text
}

/** Parses a query such as `types=ended,expired&tls`. `+` is not a space, because Base64 secrets contain it. */
export const parseQueryOptions = (query: string | undefined, table: Options): object =>
  Object.fromEntries(
    (query ? query.split('&') : []).map((pair) => {
      const [name, text = ''] = splitAt(pair, '=')
      return [name, fromText(decoded(text), table[name])]
    }),
  )

/** Hints for settings that other clients take as options, but that belong in the URL here. */
const MISPLACED_OPTION_HINTS = Object.fromEntries(
  ['brokers', 'servers', 'topic', 'subject', 'user', 'username'].map((name) => [name, 'It is a part of url']),
)

/** Validates the options, merged with those that follow `separator` in their `url`. @throws INVALID_OPTION */
export const settingsWithUrl = <T extends Options>(
  table: T,
  owner: string,
  given: GivenOf<T> & { readonly url: string },
  separator: '?' | '#',
): SettingsOf<T> => {
  const read = settingsReader(table, owner, MISPLACED_OPTION_HINTS)
  read(given)
  const [url, query] = splitAt(given.url.trim(), separator)
  // If a password contains the separator, its remainder would appear in an error as an unknown option.
  if (query?.includes('@')) refuseOption('url', `has "@" after "${separator}". ${ENCODING_HINT}`)
  return read({ ...parseQueryOptions(query, table), ...given, url })
}

const ENCODING_HINT = 'Encode "/", "?", "#" and "@" in passwords and options as %2F, %3F, %23 and %40'

export interface BrokerUrl {
  readonly hosts: { readonly host: string; readonly port: number }[]
  /** The same hosts as `host:port` strings. */
  readonly servers: string[]
  readonly user: string | undefined
  readonly password: string | undefined
  /** The path without its leading slash. */
  readonly path: string
}

/** Parses `scheme://user:password@host:port,host/path`. `URL` rejects several hosts. @throws INVALID_OPTION */
export const parseBrokerUrl = (url: string, standardPort: number): BrokerUrl => {
  const [, login, authority = '', path = ''] = /^\w+:\/\/(?:([^/]*)@)?([^/]*)(?:\/([^@]*))?$/.exec(url) ?? []
  const parsedHosts = authority.split(',').map((each) => {
    const [, host, port = standardPort] = /^(\[[\da-f:.]+\]|[\w.-]+)(?::(\d+))?$/i.exec(each.trim()) ?? []
    if (host !== undefined && Number(port) >= 1 && Number(port) <= 65_535) return { host, port: Number(port) }
    return refuseOption('url', `needs hosts as host or host:port, separated by commas. ${ENCODING_HINT}`)
  })
  const [user, password] = login ? splitAt(login, ':') : []
  return {
    hosts: parsedHosts.map(({ host, port }) => ({ host: host.replace(/^\[|\]$/g, ''), port })),
    servers: parsedHosts.map(({ host, port }) => `${host}:${port}`),
    user: user && decoded(user),
    password: password && decoded(password),
    path: decoded(path.replace(/\/$/, '')),
  }
}

/** The path of `file:relative`, `file://./relative`, `file:/absolute` or `file:///absolute`. */
export const pathOfUrl = (url: string): string => decoded(url.replace(/^file:(\/\/(localhost(?=\/))?)?/i, ''))
