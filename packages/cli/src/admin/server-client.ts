/** The flags with which a command reaches a server's clients port, and the client that it opens from them. */
import type { Client, ClientOptions } from '@sojourn/client'
import { isSojournError, messageOf, SojournError } from '@sojourn/core/internal'
import type { Invocation } from '../command.js'
import { switchFlag } from '../flags/flags.js'
import { ADMIN_FLAGS, CERTIFICATE_FLAGS, readCredentials } from './admin-client.js'

export const CLIENT_FLAGS = {
  tokenFile: ADMIN_FLAGS.tokenFile,
  ...CERTIFICATE_FLAGS,
  plain: switchFlag('Connect to a ws:// address of another machine without TLS'),
}

/** Connects to a server. Its errors name flags, and not the options of `connect`. @throws the errors of `connect` */
export const connectToServer = async (
  options: ClientOptions,
  { flags, env }: Pick<Invocation<typeof CLIENT_FLAGS>, 'flags' | 'env'>,
): Promise<Client> => {
  const { token, tls } = readCredentials(flags, env)
  const { connect } = await import('@sojourn/client')
  return connect({ ...options, token, tls: flags.plain ? false : tls }).catch((error: unknown) => {
    if (!isSojournError(error)) throw error
    if (token === undefined && (error.code === 'TOKEN_REFUSED' || error.option === 'token'))
      throw new SojournError('TOKEN_REFUSED', 'the server needs a token. Set SOJOURN_TOKEN, or give --token-file')
    if (error.option === 'tls.ca' || error.option === 'tls.cert')
      throw new SojournError(error.code, messageOf(error).replace(/tls\.(ca|cert)/, '--$1-file'))
    if (!error.message.includes('set `tls: false`')) throw error
    throw new SojournError(error.code, messageOf(error).replaceAll('set `tls: false`', 'give --plain'))
  })
}
