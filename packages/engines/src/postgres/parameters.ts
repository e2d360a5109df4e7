/** Reads the parameters of a PostgreSQL URL. As in psql, a missing parameter falls back to its environment variable. */
import { locationError } from '../shared/address.js'

const ENVIRONMENT_VARIABLES = {
  sslmode: 'PGSSLMODE',
  sslrootcert: 'PGSSLROOTCERT',
  sslcert: 'PGSSLCERT',
  sslkey: 'PGSSLKEY',
  sslcrl: 'PGSSLCRL',
  ssl_min_protocol_version: 'PGSSLMINPROTOCOLVERSION',
  ssl_max_protocol_version: 'PGSSLMAXPROTOCOLVERSION',
  sslcertmode: 'PGSSLCERTMODE',
  requiressl: 'PGREQUIRESSL',
  gssencmode: 'PGGSSENCMODE',
  channel_binding: 'PGCHANNELBINDING',
  require_auth: 'PGREQUIREAUTH',
  requirepeer: 'PGREQUIREPEER',
  application_name: 'PGAPPNAME',
  connect_timeout: 'PGCONNECT_TIMEOUT',
}

/** The parameters that the engine understands. Any other is an error, unless it matches `IGNORED_PARAMETERS`. */
export const KNOWN_PARAMETERS = [
  ...(Object.keys(ENVIRONMENT_VARIABLES) as (keyof typeof ENVIRONMENT_VARIABLES)[]),
  ...(['ssl', 'sslpassword', 'host', 'port', 'user', 'password', 'dbname', 'options'] as const),
  ...(['pgbouncer', 'schema', 'prefix', 'connections'] as const),
]

/**
 * Parameters that are accepted and ignored. They tune an app's own pool, or ask for something that the engine always
 * does, such as finding the primary and keeping connections alive.
 */
export const IGNORED_PARAMETERS =
  /^(target_session_attrs|load_balance_hosts|keepalives\w*|tcp_user_timeout|client_encoding|fallback_application_name|sslcompression|sslnegotiation|sslsni|uselibpqcompat|connection_limit|pool_timeout|socket_timeout|statement_cache_size|pool|supa)$/

type ParameterName = (typeof KNOWN_PARAMETERS)[number]

export class UrlParameters {
  readonly #fromUrl: ReadonlyMap<string, string>

  constructor(fromUrl: ReadonlyMap<string, string>) {
    this.#fromUrl = fromUrl
  }

  /** Returns the value from the URL, or otherwise from the environment. */
  text(name: ParameterName): string | undefined {
    const variable = this.#fallbackVariable(name)
    return variable === undefined ? this.#fromUrl.get(name) : process.env[variable] || undefined
  }

  /** Returns a value that must be one of `choices`. @throws INVALID_OPTION, which names the parameter or variable */
  choice<C extends string>(name: ParameterName, choices: readonly C[]): C | undefined {
    const text = this.text(name) as C | undefined
    if (text === undefined || choices.includes(text)) return text
    throw this.invalidError(name, `must be one of ${choices.join(', ')}`)
  }

  /** Creates an error that names the parameter, or the environment variable if the value came from there. */
  invalidError(name: ParameterName, reason: string): Error {
    return locationError(`${this.#fallbackVariable(name) ?? name} ${reason}`)
  }

  #fallbackVariable(name: ParameterName): string | undefined {
    return this.#fromUrl.has(name) ? undefined : ENVIRONMENT_VARIABLES[name as keyof typeof ENVIRONMENT_VARIABLES]
  }
}
