/** `sojourn sessions --subject` lists the sessions of one user, without their ids or data. */
import { deviceName } from '@sojourn/core/internal'
import type { AdminLine } from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import { type Output, printable } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'

type ListedSession = AdminLine<'sessions'>

export const dateText = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19)}Z`

/** Formats a login as `2026-11-27T04:00:00Z pwd+otp (aal2)`. Undefined without a login time, as after an import. */
export const authText = (auth: ListedSession['auth']): string | undefined => {
  if (!auth?.time) return undefined
  const { time, acr, amr = [] } = auth
  const parts = [dateText(time), ...(amr.length > 0 ? [amr.join('+')] : []), ...(acr === undefined ? [] : [`(${acr})`])]
  return printable(parts.join(' '))
}

/** Lists a subject's sessions in one region. Exits with 1 if there are none. */
export const listSessions = async (
  client: AdminClient,
  subject: string,
  isJson: boolean,
  out: Output,
): Promise<number> => {
  const sessions: ListedSession[] = []
  for await (const session of client.askLines('sessions', { subject })) sessions.push(session)
  if (isJson) out.json({ sessions })
  else if (sessions.length === 0) out.text('no live session has this subject')
  else
    out.text(
      formatTable(
        ['HANDLE', 'DEVICE', 'CREATED', 'LAST USED', 'EXPIRES', 'LOGIN', 'REGION'],
        sessions.map(({ handle, device, createdAt, lastUsedAt, expiresAt, auth, region }) => [
          handle,
          device && printable(deviceName(device)),
          dateText(createdAt),
          dateText(lastUsedAt),
          dateText(expiresAt),
          authText(auth),
          region,
        ]),
        out.paint,
      ),
    )
  return sessions.length === 0 ? EXIT.negative : EXIT.ok
}
