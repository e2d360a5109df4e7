/**
 * Opens a `pg` client to one server. It adds the libpq behavior that the driver lacks: the fallback between TLS and
 * plain text, `require_auth`, and `channel_binding=require`.
 */
import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import { useSharedLookup } from '@sojourn/net'
import type { Client, ClientConfig } from 'pg'
import type { DatabaseHost } from '../shared/address.js'
import { throwMissingDriver } from '../shared/failure.js'
import { mayNeedOtherTransport } from './failure.js'
import type { PostgresLocation } from './location.js'
import { transportsOf } from './tls.js'

export type PostgresDriver = Pick<typeof import('pg'), 'Client' | 'Query'>

/** Imports the optional driver. @throws INVALID_OPTION if it is not installed */
export const loadDriver = async (): Promise<PostgresDriver> =>
  (await import('pg').catch(throwMissingDriver('postgres', 'pg', '8'))).default

/** The driver's client, with the members that its type declarations omit. */
export type PostgresClient = Client & {
  readonly connection: { readonly stream: Socket }
  /** The backend process id that the server, or a pooler, reported at login. */
  readonly processID: number
  readonly saslSession?: { readonly mechanism: string }
}

/** Connects with TLS or in plain text, in the order that `sslmode` allows. @throws the driver's errors */
export const connectClient = async (
  driver: PostgresDriver,
  location: PostgresLocation,
  server: DatabaseHost,
  timeoutMs: number,
): Promise<PostgresClient> => {
  const errors: Error[] = []
  for (const ssl of transportsOf(location, server.host)) {
    const client = new driver.Client({ ...clientConfigOf(location, ssl, timeoutMs), ...server }) as PostgresClient
    const isUnixSocket = server.host.startsWith('/')
    if (!isUnixSocket) useSharedLookup(client.connection.stream)
    // Without an error listener, a lost connection would crash the process.
    client.on('error', () => {})
    if (location.channelBinding === 'require') requireChannelBinding(client)
    if (location.authMethods) requireAuthMethods(client, location.authMethods)
    try {
      await client.connect()
      return client
    } catch (error) {
      client.connection.stream.destroy()
      if (!mayNeedOtherTransport(error)) throw error
      errors.push(error as Error)
    }
  }
  throw Object.assign(errors.at(-1)!, { message: [...new Set(errors.map(({ message }) => message))].join('; ') })
}

const clientConfigOf = (
  { user, password, database, options, applicationName, channelBinding, connectTimeoutMs }: PostgresLocation,
  ssl: ConnectionOptions | false,
  timeoutMs: number,
): ClientConfig & { pipeline: boolean; enableChannelBinding: boolean } => ({
  ...{ user, password, database, options, ssl },
  application_name: applicationName,
  enableChannelBinding: channelBinding !== 'disable',
  connectionTimeoutMillis: connectTimeoutMs ?? timeoutMs,
  keepAlive: true,
  // The system's default is two hours, by when a firewall has forgotten an idle connection.
  keepAliveInitialDelayMillis: 10_000,
  pipeline: true,
})

/** Closes the connection before the driver can send a password. */
const refuseLogin = ({ connection }: PostgresClient, reason: string): void => {
  connection.stream.destroy()
  connection.emit('error', new Error(reason))
}

/** Maps the server's authentication messages to the method names of `require_auth`. */
const AUTH_METHOD_BY_MESSAGE = {
  authenticationCleartextPassword: 'password',
  authenticationMD5Password: 'md5',
  // Only this message proves that the server knows the password.
  authenticationSASLFinal: 'scram-sha-256',
}

/** Enforces `require_auth`: aborts the login if the server chooses a method that is not allowed. */
const requireAuthMethods = (client: PostgresClient, allowed: readonly string[]): void => {
  let usedMethod = 'none'
  const checkMethod = (method: string) => {
    if (!allowed.includes(method))
      refuseLogin(client, `the server's login method is ${method}, which require_auth or PGREQUIREAUTH does not allow`)
  }
  for (const [message, method] of Object.entries(AUTH_METHOD_BY_MESSAGE))
    client.connection.prependListener(message, () => {
      usedMethod = method
      checkMethod(usedMethod)
    })
  client.connection.prependListener('authenticationSASL', () => checkMethod('scram-sha-256'))
  client.connection.prependOnceListener('readyForQuery', () => checkMethod(usedMethod))
}

const UNBOUND_LOGIN_MESSAGE =
  'channel_binding=require needs TLS, a server that asks for a SCRAM password, and pg 8.14 or later. This login was not bound'

/**
 * Enforces channel binding. The driver binds a login to its TLS connection only if the server offers that, which an
 * impostor would not. A server on this machine may skip the password altogether, because no network is in between.
 */
const requireChannelBinding = (client: PostgresClient): void => {
  const { connection } = client
  let isBound = false
  const refuse = () => refuseLogin(client, UNBOUND_LOGIN_MESSAGE)
  connection.prependListener('authenticationCleartextPassword', refuse)
  connection.prependListener('authenticationMD5Password', refuse)
  connection.prependListener('authenticationSASLContinue', () => {
    if (client.saslSession?.mechanism !== 'SCRAM-SHA-256-PLUS') refuse()
  })
  // The driver checks the server's signature in this message.
  connection.prependListener('authenticationSASLFinal', () => {
    isBound = true
  })
  connection.prependOnceListener('readyForQuery', () => {
    if (!isBound && connection.stream.remoteAddress !== connection.stream.localAddress) refuse()
  })
}
