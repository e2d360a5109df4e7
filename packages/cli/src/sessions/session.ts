/** Implements the commands that show sessions: `sojourn get`, `touch` and `end` by id, `inspect` and `sessions`. */
import { deviceName } from '@sojourn/core/internal'
import {
  type AdminLine,
  type AdminRequest,
  explainEnd,
  HIDDEN_SUBJECT_TEXTS,
  type Inspection,
  LACKS_SUBJECTS_TEXT,
  partialViewText,
} from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import { type Output, printable } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'

type ListedSession = AdminLine<'sessions'>

export const dateText = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19)}Z`

/** Formats a login as `2026-11-27T04:00:00Z pwd+otp (aal2)`. Undefined without a login time, as after an import. */
const authText = (auth: ListedSession['auth']): string | undefined => {
  if (!auth?.time) return undefined
  const { time, acr, amr = [] } = auth
  const parts = [dateText(time), ...(amr.length > 0 ? [amr.join('+')] : []), ...(acr === undefined ? [] : [`(${acr})`])]
  return printable(parts.join(' '))
}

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

/** Warns if the region that answers a lookup is partitioned or lagging. */
const warnOfPartialView = async (client: AdminClient, out: Output): Promise<void> => {
  // The lookup has succeeded, so a failure of the status must not fail the command.
  const warning = await client.ask('status', {}).then(partialViewText, () => undefined)
  if (warning) out.notice(printable(warning))
}

const warnOfHiddenSubjects = (sessions: readonly Pick<Inspection, 'hiddenSubject'>[], out: Output): void => {
  const cause = sessions.find(({ hiddenSubject }) => hiddenSubject)?.hiddenSubject
  if (cause) out.notice(HIDDEN_SUBJECT_TEXTS[cause])
}

/** Shows a session, or why it ended. Exits with 1 if the region has no readable record of it. */
export const inspectSession = async (client: AdminClient, handle: string, out: Output): Promise<number> => {
  const session = await client.ask('inspect', { handle })
  if (out.isJson) out.json(session)
  else {
    out.text(detailsText(session))
    if (session.data) out.text(JSON.stringify(session.data, undefined, 2))
  }
  warnOfHiddenSubjects([session], out)
  await warnOfPartialView(client, out)
  return session.state === 'unknown' || session.state === 'corrupt' ? EXIT.negative : EXIT.ok
}

/** Gets, touches or ends a session by its id. Exits with 1 if no live session has the id. */
export const callSession = async (
  client: AdminClient,
  request: AdminRequest<'session'>,
  out: Output,
): Promise<number> => {
  const { found, session } = await client.ask('session', request)
  if (out.isJson) out.json({ found, ...session })
  else if (!found) {
    out.text('no live session has this id')
    if (request.call === 'end') out.notice('To log a user out by name, give --subject')
  } else if (session === undefined) out.text('ended')
  else {
    out.text(detailsText(session))
    if (request.call === 'get') out.text(JSON.stringify(session.data, undefined, 2))
  }
  return found ? EXIT.ok : EXIT.negative
}

const subjectSessionsText = (sessions: readonly ListedSession[], { paint }: Output): string => {
  if (sessions.length === 0) return 'no live session has this subject'
  const rows = sessions.map(({ handle, device, createdAt, lastUsedAt, expiresAt, auth, region }) => [
    handle,
    device && printable(deviceName(device)),
    ...[createdAt, lastUsedAt, expiresAt].map(dateText),
    authText(auth),
    region,
  ])
  return formatTable(['HANDLE', 'DEVICE', 'CREATED', 'LAST USED', 'EXPIRES', 'LOGIN', 'REGION'], rows, paint)
}

/** Lists a subject's sessions in one region, without their ids or data. Exits with 1 if there are none. */
export const listSessions = async (client: AdminClient, subject: string, out: Output): Promise<number> => {
  const sessions = await Array.fromAsync(client.askLines('sessions', { subject }))
  out.result({ sessions }, () => subjectSessionsText(sessions, out))
  // As in `warnOfPartialView`, a failure of this question must not fail the command.
  const recent = sessions.length === 0 ? await client.ask('recent', { limit: 1 }).catch(() => undefined) : undefined
  if (recent?.lacksSubjects) out.notice(LACKS_SUBJECTS_TEXT)
  await warnOfPartialView(client, out)
  return sessions.length === 0 ? EXIT.negative : EXIT.ok
}

/** Lists one page of the most recently written sessions, without their ids or data. */
export const listRecent = async (
  client: AdminClient,
  request: AdminRequest<'recent'>,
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
  if (out.isJson) out.json({ sessions, next })
  else if (isEmpty) out.text('no live sessions')
  else out.text(formatTable(['HANDLE', 'SUBJECT', 'DEVICE', 'LAST USED', 'EXPIRES', 'REGION'], rows, out.paint))
  if (!out.isJson && next !== undefined) out.notice(`For older sessions, add --before ${printable(next)}`)
  warnOfHiddenSubjects(sessions, out)
  await warnOfPartialView(client, out)
  return isEmpty ? EXIT.negative : EXIT.ok
}
