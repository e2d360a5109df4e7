/** Decides who may make an admin call. */
import type { IncomingHttpHeaders } from 'node:http'
import { SojournError } from '@sojourn/core/internal'
import { allows, type Bearer, type TokenBook, type TokenScope } from '@sojourn/region/clients'
import type { ServerSettings } from '../config/schema.js'
import { isLoopback, namesThisMachine } from './hosts.js'

interface Admission {
  /** False for a caller who may read only because it is on this machine. */
  readonly isAdmitted: boolean
  readonly token?: string
  readonly bearer?: Bearer
}

/** @throws TOKEN_REFUSED, SCOPE_REFUSED */
export type Admit = (scope: TokenScope, headers: IncomingHttpHeaders) => Admission

export const tokenIn = ({ authorization = '' }: IncomingHttpHeaders): string | undefined =>
  /^Bearer (\S+)$/i.exec(authorization)?.[1]

/** @throws TOKEN_REFUSED, SCOPE_REFUSED */
export const admitToken = (tokens: TokenBook, token: string | undefined, scope: TokenScope): Required<Admission> => {
  if (token === undefined)
    throw new SojournError(
      'TOKEN_REFUSED',
      'the request has no token. Send one in the header `Authorization: Bearer <token>`',
    )
  const bearer = tokens.check(token)
  if (bearer === undefined) throw new SojournError('TOKEN_REFUSED', 'the server does not know the token')
  if (allows(bearer.scope, scope)) return { isAdmitted: true, token, bearer }
  throw new SojournError(
    'SCOPE_REFUSED',
    `the token of ${bearer.name} has the scope ${bearer.scope}. This request needs ${scope}`,
  )
}

/** Admits by the `Authorization` header, or without a token where the settings allow it. */
export const admitPrograms =
  (tokens: TokenBook, admin: ServerSettings['admin']): Admit =>
  (scope, headers) => {
    try {
      return admitToken(tokens, tokenIn(headers), scope)
    } catch (error) {
      if (!admin.dangerouslyAllowAnyone && !(scope === 'read' && isLoopback(admin.host))) throw error
      checkHost(headers.host, admin)
      return { isAdmitted: admin.dangerouslyAllowAnyone }
    }
  }

/**
 * With DNS rebinding, a web page's requests come from this machine and without an `Origin`, but the page cannot use a
 * loopback name. Beyond loopback, the valid names are unknown, so nothing is checked.
 * @throws SCOPE_REFUSED
 */
const checkHost = (header: string | undefined, { host, allowedHosts }: ServerSettings['admin']): void => {
  if (!isLoopback(host) || namesThisMachine(header, allowedHosts)) return
  throw new SojournError(
    'SCOPE_REFUSED',
    'without a token, this listener answers only for localhost, 127.0.0.1, [::1] and the names in admin.allowedHosts',
  )
}
