/** `sojourn sessions --recent` lists one page of the most recently written sessions, without their ids or data. */
import { deviceName } from '@sojourn/core/internal'
import type { AdminRequest } from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import { type Output, printable } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'
import { dateText } from './subject-sessions.js'

export const listRecent = async (
  client: AdminClient,
  request: AdminRequest<'recent'>,
  isJson: boolean,
  out: Output,
): Promise<number> => {
  const { sessions, next } = await client.ask('recent', request)
  const rows = sessions.map(({ handle, subject, device, lastUsedAt, expiresAt, region }) => [
    handle,
    subject && printable(subject),
    device && printable(deviceName(device)),
    dateText(lastUsedAt),
    dateText(expiresAt),
    region,
  ])
  const isEmpty = rows.length === 0 && next === undefined
  if (isJson) out.json({ sessions, next })
  else if (isEmpty) out.text('no live sessions')
  else out.text(formatTable(['HANDLE', 'SUBJECT', 'DEVICE', 'LAST USED', 'EXPIRES', 'REGION'], rows, out.paint))
  if (!isJson && next !== undefined) out.notice(`For older sessions, add --before ${printable(next)}`)
  return isEmpty ? EXIT.negative : EXIT.ok
}
