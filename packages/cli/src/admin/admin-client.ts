/** The flags and variables that select a server's admin API, and the HTTP clients that commands create from them. */
import { SojournError } from '@sojourn/core/internal'
import { readText } from '@sojourn/net'
import { AdminClient } from '@sojourn/server/parts'
import type { Invocation } from '../command.js'
import { fileFlag, invalidFlagError, JSON_FLAG, repeatedTextFlag } from '../flags/flags.js'

export type { AdminClient }

const DEFAULT_ADMIN_URL = 'http://127.0.0.1:7402'

/** The flags and variables that the client's error messages tell the user to check. */
export const FLAG_NAMES = {
  address: '--admin',
  authorities: '--ca-file',
  noServerAdvice:
    'Start the server, or give --admin. For a region inside an app, give --location with its directory or database',
  token: { variable: 'SOJOURN_TOKEN', flag: '--token-file' },
}

export const CERTIFICATE_FLAGS = {
  caFile: fileFlag({ about: 'PEM certificates of the authorities to trust' }),
  certFile: fileFlag({ about: 'The PEM certificate to show' }),
  keyFile: fileFlag({ about: 'The PEM private key of that certificate' }),
}

/** The flags that say where the admin listeners are, and how to authenticate to them. */
export const ADMIN_FLAGS = {
  ...JSON_FLAG,
  admin: repeatedTextFlag(
    {
      about: `The address of an admin listener, which can be given several times [SOJOURN_ADMIN_URL] (default: ${DEFAULT_ADMIN_URL})`,
    },
    '<url>',
  ),
  tokenFile: fileFlag({ about: 'A file with the token [SOJOURN_TOKEN: the token itself]' }),
  ...CERTIFICATE_FLAGS,
} as const

export type AdminFlags = Partial<Invocation<typeof ADMIN_FLAGS>['flags']>

/** Parses an admin address. A bare `host:port` means HTTP without TLS. @throws INVALID_OPTION */
const parseUrl = (text: string): URL => {
  const url = /^(?:[\w.-]+|\[[\da-f:]+\]):\d+$/i.test(text) ? `http://${text}` : text
  if (URL.canParse(url) && /^https?:$/.test(new URL(url).protocol)) return new URL(url)
  throw invalidFlagError('--admin', text, `an address such as ${DEFAULT_ADMIN_URL}`)
}

/** Reads the token and the certificates that the flags or the environment name. @throws INVALID_OPTION */
export const readCredentials = (flags: AdminFlags, env: NodeJS.ProcessEnv) => {
  const token =
    flags.tokenFile === undefined ? env.SOJOURN_TOKEN?.trim() : readText(flags.tokenFile, '--token-file').trim()
  if (token?.includes('\n'))
    throw new SojournError(
      'INVALID_OPTION',
      `${flags.tokenFile === undefined ? 'SOJOURN_TOKEN' : '--token-file'} has a line break; give one token, not the server's list of tokens`,
    )
  const readOptionalFile = (path: string | undefined, flag: string) =>
    path === undefined ? undefined : readText(path, flag)
  const ca = readOptionalFile(flags.caFile, '--ca-file')
  const cert = readOptionalFile(flags.certFile, '--cert-file')
  const key = readOptionalFile(flags.keyFile, '--key-file')
  return { token: token || undefined, tls: { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) } }
}

/** Returns a client for each `--admin` address, in the given order. @throws INVALID_OPTION */
export const createAdminClients = (flags: AdminFlags, env: NodeJS.ProcessEnv): [AdminClient, ...AdminClient[]] => {
  const urls = flags.admin ?? env.SOJOURN_ADMIN_URL?.split(',') ?? [DEFAULT_ADMIN_URL]
  const { token, tls } = readCredentials(flags, env)
  // A user who lists several servers knows that they exist, and needs no advice to start one.
  const names = urls.length > 1 ? { ...FLAG_NAMES, noServerAdvice: undefined } : FLAG_NAMES
  const [first, ...rest] = urls.map((url) => new AdminClient(parseUrl(url.trim()), token, tls, names))
  return [first!, ...rest]
}
