/** Implements the commands for a single session: `sojourn get`, `touch` and `end` by id, and `inspect` by handle. */
import { type AdminRequest, explainEnd, type Inspection } from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import { type Output, printable } from '../terminal/output.js'
import { authText, dateText } from './subject-sessions.js'

const detailsText = (session: Partial<Omit<Inspection, 'data'>> & { readonly handle?: string | undefined }): string => {
  const { state, cause, endedAt, createdAt, lastUsedAt, expiresAt, handle, subject, device, auth } = session
  const rows = [
    ['handle', handle],
    ['state', cause ? `${state} (${cause})` : state],
    ['why', state && explainEnd({ state, cause })],
    ['subject', subject && printable(subject)],
    ['device', device && printable(device)],
    ['login', authText(auth)],
    ['began', createdAt && dateText(createdAt)],
    ['used', lastUsedAt && dateText(lastUsedAt)],
    ['expires', expiresAt && dateText(expiresAt)],
    ['ended', endedAt && dateText(endedAt)],
  ] as const
  return rows.flatMap(([name, text]) => (text ? [`${name.padEnd(9)}${text}`] : [])).join('\n')
}

/** Shows a session, or why it ended. Exits with 1 if the region has no readable record of it. */
export const inspectSession = async (
  client: AdminClient,
  handle: string,
  isJson: boolean,
  out: Output,
): Promise<number> => {
  const session = await client.ask('inspect', { handle })
  if (isJson) out.json(session)
  else {
    out.text(detailsText(session))
    if (session.data) out.text(JSON.stringify(session.data, undefined, 2))
  }
  return session.state === 'unknown' || session.state === 'corrupt' ? EXIT.negative : EXIT.ok
}

/** Gets, touches or ends a session by its id. Exits with 1 if no live session has the id. */
export const callSession = async (
  client: AdminClient,
  request: AdminRequest<'session'>,
  isJson: boolean,
  out: Output,
): Promise<number> => {
  const { found, session } = await client.ask('session', request)
  if (isJson) out.json({ found, ...session })
  else if (!found) out.text('no live session has this id')
  else if (session === undefined) out.text('ended')
  else {
    out.text(detailsText(session))
    if (request.call === 'get') out.text(JSON.stringify(session.data, undefined, 2))
  }
  return found ? EXIT.ok : EXIT.negative
}
