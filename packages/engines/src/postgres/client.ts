/** Connects the driver to one server, and logs in. */
import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import type { Client, ClientConfig } from 'pg'
import type { ServerAddress } from '../shared/address.js'
import { missingDriver } from '../shared/failure.js'
import { mayNeedOtherTransport } from './failure.js'
import type { PostgresLocation } from './location.js'
import { transportsOf } from './tls.js'

export type PostgresDriver = Pick<typeof import('pg'), 'Client' | 'Query'>

/** @throws INVALID_OPTION if it is not installed */
export const loadDriver = async (): Promise<PostgresDriver> =>
  (await import('pg').catch(missingDriver('postgres', 'pg', '8'))).default

/** With the members that the driver's types lack. */
export type PostgresClient = Client & {
  readonly connection: { readonly stream: Socket }
  /** The process that the other side has named as the one of this connection. */
  readonly processID: number
  readonly saslSession?: { readonly mechanism: string }
}

/** Tries TLS and plain text as `sslmode` allows. @throws the errors of the driver */
export const connectClient = async (
  driver: PostgresDriver,
  location: PostgresLocation,
  server: ServerAddress,
  timeoutMs: number,
): Promise<PostgresClient> => {
  const errors: Error[] = []
  for (const ssl of transportsOf(location, server.host)) {
    const client = new driver.Client({ ...configOf(location, ssl, timeoutMs), ...server }) as PostgresClient
    // Without a listener, a lost connection would end the process.
    client.on('error', () => {})
    if (location.channelBinding === 'require') requireBinding(client)
    if (location.authMethods) requireMethods(client, location.authMethods)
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

const configOf = (
  { user, password, database, options, applicationName, channelBinding, connectTimeoutMs }: PostgresLocation,
  ssl: ConnectionOptions | false,
  timeoutMs: number,
): ClientConfig & { pipeline: boolean; enableChannelBinding: boolean } => ({
  ...{ user, password, database, options, ssl },
  application_name: applicationName,
  enableChannelBinding: channelBinding !== 'disable',
  connectionTimeoutMillis: connectTimeoutMs ?? timeoutMs,
  keepAlive: true,
  pipeline: true,
})

/** Closes the connection before the driver can send a password. */
const refuseLogin = ({ connection }: PostgresClient, why: string): void => {
  connection.stream.destroy()
  connection.emit('error', new Error(why))
}

/** The methods of `require_auth`, by a message of the server. */
const METHODS = {
  authenticationCleartextPassword: 'password',
  authenticationMD5Password: 'md5',
  // Only this message proves that the server knows the password.
  authenticationSASLFinal: 'scram-sha-256',
}

const requireMethods = (client: PostgresClient, allowed: readonly string[]): void => {
  let used = 'none'
  const check = (method: string) => {
    if (!allowed.includes(method))
      refuseLogin(client, `the server's login method is ${method}, which require_auth or PGREQUIREAUTH does not allow`)
  }
  for (const [message, method] of Object.entries(METHODS))
    client.connection.prependListener(message, () => {
      used = method
      check(used)
    })
  client.connection.prependListener('authenticationSASL', () => check('scram-sha-256'))
  client.connection.prependOnceListener('readyForQuery', () => check(used))
}

const UNBOUND =
  'channel_binding=require needs TLS, a server that asks for a SCRAM password, and pg 8.14 or later. This login was not bound'

/**
 * The driver binds a login to its TLS connection only if the other side offers that, which an impostor would not. A
 * server on this machine may ask for no password at all, because no network is in between.
 */
const requireBinding = (client: PostgresClient): void => {
  const { connection } = client
  let isBound = false
  const refuse = () => refuseLogin(client, UNBOUND)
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
