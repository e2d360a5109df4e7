/**
 * The Sessions page, where an operator browses, searches and ends sessions. Subjects and ids are kept out of the page's
 * URL, and so out of the browser history.
 */
import { deviceName } from '@sojourn/core/edge'
import type { AdminRequest } from '@sojourn/wire'
import { explainEnd } from '@sojourn/wire/edge'
import { useEffect, useRef, useState } from 'preact/hooks'
import { ask } from '../api.js'
import { count } from '../format.js'
import { onFields, useTask } from '../hooks.js'
import { Card, Device, Empty, Failure, Table, Time } from '../parts/blocks.js'
import { type Action, useConfirm } from '../parts/confirm.js'
import { loginText, type SessionActions, SessionDetails } from './details.js'
import { type Found, find, MAX_LISTED, mayBeId, sessionOf, sessionsOf } from './find.js'
import { Receipt, type ReceiptProps } from './receipt.js'
import { Recent } from './recent.js'

const Devices = ({ subject, sessions, openHandle, end }: Extract<Found, { kind: 'subject' }> & SessionActions) => (
  <Card
    title={subject}
    aside={
      <button
        type="button"
        class="danger"
        onClick={() => end({ call: 'subject', subject }, `all sessions of ${subject}`)}
      >
        End all
      </button>
    }
  >
    <p class="muted" role="status">
      {sessions.length > MAX_LISTED
        ? `More than ${MAX_LISTED} live sessions. These are the oldest; “End all” ends every one.`
        : sessions.length > 0
          ? count(sessions.length, 'live session')
          : 'No live sessions. A subject must match exactly, including upper and lower case.'}
    </p>
    {sessions.length > 0 && (
      <Table
        label="Devices"
        rows={sessions.slice(0, MAX_LISTED)}
        keyOf={({ handle }) => handle}
        columns={{
          Device: ({ device }) => <Device label={device ?? 'Unnamed device'} />,
          Login: loginText,
          Created: ({ createdAt }) => <Time at={createdAt} />,
          'Last used': ({ lastUsedAt }) => <Time at={lastUsedAt} />,
          Expires: ({ expiresAt }) => <Time at={expiresAt} />,
          '#Actions': ({ handle, device = handle.slice(0, 12) }) => (
            <>
              <button type="button" onClick={() => openHandle(handle)}>
                Details
              </button>{' '}
              <button
                type="button"
                class="danger"
                onClick={() => end({ call: 'handle', handle }, `the session “${deviceName(device)}”`)}
              >
                End this one
              </button>
            </>
          ),
        }}
      />
    )}
  </Card>
)

const endAction = (request: AdminRequest<'end'>, what: string, ended: (receipt: ReceiptProps) => void): Action => ({
  question: `End ${what}?`,
  body: (
    <p>
      {request.call === 'subject' ? 'Every device' : 'The device'} is logged out in all regions, and loses its session
      data. You cannot undo this, but the user can log in again.
    </p>
  ),
  verb: request.call === 'subject' ? 'End all sessions' : 'End session',
  isDestructive: true,
  command: request.call === 'subject' ? 'end --subject' : `end --handle ${request.handle}`,
  // Write locally: a quorum error would hide that the end has happened. The receipt shows how far it has spread.
  run: async () => ended({ what, first: await ask('POST', 'end', { ...request, write: 'local' }), at: Date.now() }),
})

const NoMatch = ({ mayBeHandle }: { mayBeHandle: boolean }) => (
  <Card title="Nothing found">
    {mayBeHandle && <p class="notice">{explainEnd({ state: 'unknown' })}</p>}
    <p class="muted" role="status">
      No session in this region has this id, and no live session has this subject. The text may be a secret, so it was
      cleared. To log out a subject whose sessions have not arrived here, run <code>sojourn end --subject</code>.
    </p>
  </Card>
)

const Result = ({ found, ...actions }: { found: Found } & SessionActions) =>
  found.kind === 'session' ? (
    <SessionDetails {...found} {...actions} />
  ) : found.kind === 'subject' ? (
    <Devices {...found} {...actions} />
  ) : (
    <NoMatch {...found} />
  )

export const Sessions = () => {
  const input = useRef<HTMLInputElement>(null)
  const [{ value: found, error, isBusy }, run] = useTask<Found | undefined>()
  const [receipt, setReceipt] = useState<ReceiptProps>()
  const [dialog, confirm] = useConfirm()
  const show = (query: string, work: () => Promise<Found | undefined>) => {
    input.current!.value = query
    void run(work)
  }
  // A text that may be a secret id is cleared from the field at once. The handle or subject found replaces it.
  const search = (text: string) => show(mayBeId(text) ? '' : text, () => find(text))
  useEffect(() => {
    if (found && found.kind !== 'none') input.current!.value ||= found.kind === 'session' ? found.handle : found.subject
  }, [found])
  const openHandle = (handle: string) => show(handle, () => sessionOf(handle))
  const openSubject = (subject: string) => show(subject, () => sessionsOf(subject))
  const ended = (newReceipt: ReceiptProps) => {
    setReceipt(newReceipt)
    if (found?.kind === 'session') openHandle(found.handle)
    else if (found?.kind === 'subject') openSubject(found.subject)
  }
  const end: SessionActions['end'] = (request, what) => confirm(endAction(request, what, ended))
  const actions: SessionActions = { openHandle, openSubject, end }
  const hasResult = Boolean(found || error || isBusy)
  // Move the focus to the receipt, because the button that had it disappears with its session.
  const announced = useRef<HTMLDivElement>(null)
  useEffect(() => receipt && announced.current!.focus(), [receipt])
  const [, linked] = /\/([\da-f]{32})$/.exec(location.hash) ?? []
  useEffect(() => (linked ? openHandle(linked) : input.current!.focus()), [linked])
  return (
    <>
      <search>
        <form class="search" onSubmit={onFields(({ query }) => search(query!))}>
          <label>
            Subject, handle or session id
            <input
              ref={input}
              name="query"
              type="search"
              placeholder="User id or cookie"
              required
              autocomplete="off"
              autocapitalize="off"
              spellcheck={false}
            />
          </label>
          <button type="submit" class="primary">
            Search
          </button>
        </form>
      </search>
      <div ref={announced} tabIndex={-1} class="announced" aria-live="polite">
        {receipt && <Receipt key={receipt.at} {...receipt} />}
      </div>
      <Failure error={error} lead="The search failed." />
      {found && <Result found={found} {...actions} />}
      {isBusy && <Empty title="Searching…" />}
      {hasResult && (
        <p>
          <button type="button" class="link" onClick={() => show('', async () => undefined)}>
            Back to recent sessions
          </button>
        </p>
      )}
      <Recent isHidden={hasResult} {...actions} />
      {dialog}
    </>
  )
}
