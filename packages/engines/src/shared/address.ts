/** Parses the parts that all database URLs share. The standard `URL` class cannot, because it rejects several hosts. */
import { optionError, type SojournError } from '@sojourn/core/internal'

export interface DatabaseHost {
  readonly host: string
  readonly port: number
}

export interface Address {
  /** The URL's scheme, in lower case. */
  readonly scheme: string
  readonly user: string | undefined
  readonly password: string | undefined
  /** The hosts, separated by commas. */
  readonly authority: string
  readonly path: string | undefined
  readonly parameters: ReadonlyMap<string, string>
  /** The prefix of all table, collection or key names. */
  readonly prefix: string
}

/** Captures `scheme://login@authority/path?query`. An "@" in the path means an unencoded password, and fails. */
const URL_PATTERN = /^([a-z+]+):\/\/(?:([^/?#]*)@)?([^/?#]*)(?:\/([^?#@]*))?(?:\?(?![^=]*@)([^#]*))?$/i

/** The default and the valid prefixes of table and collection names. `KEY_PREFIX` has those of keys. */
const NAME_PREFIX = {
  fallback: 'sojourn_',
  pattern: /^[a-z_][a-z0-9_]{0,39}$/,
  allowed: 'a-z, 0-9 and _, and not begin with a digit',
}
export const KEY_PREFIX = { fallback: 'sojourn:', pattern: /^[\w:.-]{1,40}$/, allowed: 'a-z, A-Z, 0-9 and _:.-' }

/** Creates an INVALID_OPTION error. Its message must never quote the location, which contains a password. */
export const locationError = (reason: string): SojournError => optionError('location', `location: ${reason}`)

const percentDecode = (text: string, partName: string): string => {
  try {
    return decodeURIComponent(text)
  } catch {
    throw locationError(`the ${partName} has a "%" that begins no encoded character; write "%" as "%25"`)
  }
}

interface UrlRules {
  /** The allowed parameter names. Undefined if the driver validates them. */
  readonly known?: readonly string[]
  /** Parameters that an app's own URL may contain, and that are silently dropped. */
  readonly ignored?: RegExp
  readonly prefixRule?: typeof NAME_PREFIX
}

/** Parses a location, which is the URL of a region's database. @throws INVALID_OPTION, without the password */
export const parseAddress = (
  location: string,
  schemes: readonly string[],
  { prefixRule = NAME_PREFIX, ...parameterRules }: UrlRules,
): Address => {
  const [, rawScheme = '', login = '', authority = '', path = '', query = ''] = URL_PATTERN.exec(location.trim()) ?? []
  const scheme = rawScheme.toLowerCase()
  if (!schemes.includes(scheme))
    throw locationError(
      `use ${schemes[0]}://user:password@host:port/database. Encode "/", "?" and "#" in a password as %2F, %3F and %23`,
    )
  const [user = '', ...password] = login.split(':')
  const parameters = parseParameters(query, parameterRules)
  const prefix = parameters.get('prefix') ?? prefixRule.fallback
  if (!prefixRule.pattern.test(prefix)) throw locationError(`prefix must be 1 to 40 of ${prefixRule.allowed}`)
  return {
    scheme,
    user: percentDecode(user, 'user') || undefined,
    password: password.length > 0 ? percentDecode(password.join(':'), 'password') : undefined,
    authority,
    path: percentDecode(path, 'database') || undefined,
    parameters,
    prefix,
  }
}

const parseParameters = (query: string, { known, ignored }: UrlRules): Map<string, string> => {
  const parameters = new Map<string, string>()
  for (const pair of query.split('&')) {
    if (pair === '') continue
    const [name = '', ...value] = pair.split('=')
    if (ignored?.test(name)) continue
    if (known && !known.includes(name))
      throw locationError(`unknown parameter ${JSON.stringify(name.slice(0, 40))}. Known are ${known.join(', ')}`)
    parameters.set(name, percentDecode(value.join('='), name))
  }
  return parameters
}

/** Parses `db1`, `db1:5432` or `[::1]:5432`. @throws INVALID_OPTION */
export const parseHost = (text: string, defaultPort: number | string, defaultHost?: string): DatabaseHost => {
  const [, host = '', explicitPort] = /^(\[[^\]]*\]|[^:]*)(?::(\d*))?$/.exec(text) ?? []
  if (host === '' && text !== '')
    throw locationError('a host must be written as host, host:port or [IPv6 address]:port')
  const port = Number(explicitPort || defaultPort)
  if (!Number.isInteger(port) || port < 1 || port > 65_535)
    throw locationError('a port must be a number from 1 to 65535')
  return { host: percentDecode(host.replace(/^\[|\]$/g, ''), 'host') || defaultHost || 'localhost', port }
}

export const formatHosts = (hosts: readonly DatabaseHost[]): string =>
  hosts.map(({ host, port }) => `${host}:${port}`).join(', ')
