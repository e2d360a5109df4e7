/** `sojourn sessions` lists the sessions of a subject, without ids and data. */
import { deviceName } from '@sojourn/core/internal'
import type { AdminLine } from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import { type Output, printable } from '../terminal/output.js'
import { table } from '../terminal/table.js'

type Listed = AdminLine<'sessions'>

export const dateText = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19)}Z`

/** `2026-11-27T04:00:00Z pwd+otp (aal2)`. Sessions from other stores may have no time of login, and show nothing. */
export const authText = (auth: Listed['auth']): string | undefined => {
  if (!auth?.time) return undefined
  const { time, acr, amr = [] } = auth
  const how = [dateText(time), ...(amr.length > 0 ? [amr.join('+')] : []), ...(acr === undefined ? [] : [`(${acr})`])]
  return printable(how.join(' '))
}

/** Lists the sessions in one region. If there are none, the exit code says so. */
export const listSessions = async (
  client: AdminClient,
  subject: string,
  isJson: boolean,
  out: Output,
): Promise<number> => {
  const sessions: Listed[] = []
  for await (const session of client.lines('sessions', { subject })) sessions.push(session)
  if (isJson) out.json({ sessions })
  else if (sessions.length === 0) out.text('no live session has this subject')
  else
    out.text(
      table(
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
  return sessions.length === 0 ? EXIT.no : EXIT.ok
}
