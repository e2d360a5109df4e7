/** Parses the URLs of sinks, and the options in them. Errors never include a URL, because it may contain a password. */
import {
  type InputOf,
  type Option,
  type Options,
  refuseOption,
  type SettingsOf,
  settingsReader,
  tryOrUndefined,
} from '@sojourn/core/internal'

const percentDecode = (text: string): string =>
  tryOrUndefined(() => decodeURIComponent(text)) ??
  refuseOption('url', 'has a "%" that begins no encoded character; write "%" as "%25"')

export const splitAtFirst = (text: string, separator: string): [before: string, after?: string] => {
  const index = text.indexOf(separator)
  return index < 0 ? [text] : [text.slice(0, index), text.slice(index + 1)]
}

/** Converts the text of an option to its type. Invalid text is returned unchanged, so that validation rejects it. */
const parseOptionValue = (text: string, option: Option | undefined): unknown => {
  const word = option?.words?.find((candidate) => candidate.toLowerCase() === text.toLowerCase())
  if (word !== undefined) return word
  if (option?.kind === 'list') return text.split(',')
  if (option?.kind === 'boolean' && /^(true|false|)$/.test(text)) return text !== 'false'
  return option?.kind !== undefined && /^\d+$/.test(text) ? Number(text) : text
}

/** Parses a query such as `types=ended,expired&tls`. `+` is not a space, because Base64 secrets contain it. */
export const parseQueryOptions = (query: string | undefined, table: Options): object =>
  Object.fromEntries(
    (query ? query.split('&') : []).map((pair) => {
      const [name, text = ''] = splitAtFirst(pair, '=')
      return [name, parseOptionValue(percentDecode(text), table[name])]
    }),
  )

/** Hints for settings that other clients take as options, but that belong in the URL here. */
const MISPLACED_OPTION_HINTS = Object.fromEntries(
  ['brokers', 'servers', 'topic', 'subject', 'user', 'username'].map((name) => [name, 'It is a part of url']),
)

/** Validates the options, merged with those that follow `separator` in their `url`. @throws INVALID_OPTION */
export const settingsWithUrl = <T extends Options>(
  table: T,
  functionName: string,
  options: InputOf<T> & { readonly url: string },
  separator: '?' | '#',
): SettingsOf<T> => {
  const validate = settingsReader(table, functionName, MISPLACED_OPTION_HINTS)
  // Validate once before parsing, to be sure that `url` is a string.
  validate(options)
  const [url, query] = splitAtFirst(options.url.trim(), separator)
  // If a password contains the separator, its remainder would appear in an error as an unknown option.
  if (query?.includes('@')) refuseOption('url', `has "@" after "${separator}". ${ENCODING_HINT}`)
  return validate({ ...parseQueryOptions(query, table), ...options, url })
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
  const parsedHosts = authority.split(',').map((hostText) => {
    const [, host, port = standardPort] = /^(\[[\da-f:.]+\]|[\w.-]+)(?::(\d+))?$/i.exec(hostText.trim()) ?? []
    if (host !== undefined && Number(port) >= 1 && Number(port) <= 65_535) return { host, port: Number(port) }
    return refuseOption('url', `needs hosts as host or host:port, separated by commas. ${ENCODING_HINT}`)
  })
  const [user, password] = login ? splitAtFirst(login, ':') : []
  return {
    hosts: parsedHosts.map(({ host, port }) => ({ host: host.replace(/^\[|\]$/g, ''), port })),
    servers: parsedHosts.map(({ host, port }) => `${host}:${port}`),
    user: user && percentDecode(user),
    password: password && percentDecode(password),
    path: percentDecode(path.replace(/\/$/, '')),
  }
}

/** The path of `file:relative`, `file://./relative`, `file:/absolute` or `file:///absolute`. */
export const pathOfUrl = (url: string): string => percentDecode(url.replace(/^file:(\/\/(localhost(?=\/))?)?/i, ''))
