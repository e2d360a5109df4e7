/** The Sessions page, where an operator browses, searches and ends sessions. */
import { deviceName } from '@sojourn/core/edge'
import type { AdminRequest } from '@sojourn/wire'
import { explainEnd, partialViewText } from '@sojourn/wire/edge'
import type { Ref } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { ask } from '../api.js'
import type { Cluster } from '../cluster.js'
import { count, shortHandle } from '../format.js'
import { onFields } from '../hooks.js'
import { Card, Device, Empty, Failure, Table, Time } from '../parts/blocks.js'
import { type Action, useConfirm } from '../parts/confirm.js'
import { loginText, type SessionActions, SessionDetails } from './details.js'
import { type Found, find, load, MAX_LISTED, type Miss, mayBeId, type Query, subjectLike } from './find.js'
import { pendingRegions, Receipt, type SentEnd } from './receipt.js'
import { Recent } from './recent.js'
import { useView } from './view.js'

const Devices = ({ subject, sessions = [], openHandle, end }: { subject: string } & Found & SessionActions) => (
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
          '#Actions': ({ handle, device = shortHandle(handle) }) => (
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

const endAction = (request: AdminRequest<'end'>, what: string, ended: (receipt: SentEnd) => void): Action => ({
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
  run: async (_, signal) =>
    ended({ ...(await ask('POST', 'end', { ...request, write: 'local' }, signal)), what, at: Date.now() }),
})

const MISSES = {
  id: {
    title: 'No session has this id',
    text: 'The text may contain a secret id, so it was cleared, and not looked up as a subject. If it is an id, its session has most likely expired.',
  },
  handle: { title: 'No session has this handle or id', text: explainEnd({ state: 'unknown' }) },
  olderProcess: {
    title: 'No session has this id',
    text: 'A process of this region runs an older version, which cannot search for handles. If the text is a handle, give all its 32 digits to “sojourn inspect”.',
  },
}

const NoMatch = ({ miss }: { miss: Miss }) => (
  <Card title={MISSES[miss].title}>
    <p class="notice" role="status">
      {MISSES[miss].text}
    </p>
  </Card>
)

const Result = ({ found, ...actions }: { found: Found } & SessionActions) => {
  const { query, session } = found
  if (query.kind === 'session') return <SessionDetails {...query} session={session!} {...actions} />
  if (query.kind === 'subject') return <Devices subject={query.subject} {...found} {...actions} />
  return query.kind === 'none' && <NoMatch {...query} />
}

const SearchForm = ({ input, search }: { input: Ref<HTMLInputElement>; search: (text: string) => void }) => (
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
)

/** A subject can look like an id. Only the operator knows, so the text is sent at their request. */
const AsSubject = ({ open }: { open: () => void }) => (
  <p class="row start">
    <button type="button" onClick={open}>
      Open as a subject
    </button>
    <span class="muted">If the text names a user, this sends it to the server, and lets you end their sessions.</span>
  </p>
)

const textOf = (query: Query): string =>
  query.kind === 'subject' ? query.subject : query.kind === 'session' ? query.handle : ''

export const Sessions = ({ regions, isShown }: Cluster & { isShown: boolean }) => {
  const input = useRef<HTMLInputElement>(null)
  const showText = (text: string) => {
    input.current!.value = text
  }
  const { found, error, isBusy, receipt, setReceipt, visit, refresh } = useView(isShown, (query) => {
    showText(textOf(query))
    if (query.kind === 'recent') input.current!.focus()
  })
  const [dialog, confirm] = useConfirm()
  // A text that may be a secret id is cleared from the field at once. The handle or subject found replaces it.
  const search = (text: string) => {
    if (mayBeId(text)) showText('')
    visit(() => find(text))
  }
  useEffect(() => {
    if (found) input.current!.value ||= textOf(found.query)
  }, [found])
  const open = (query: Query) => {
    showText(textOf(query))
    visit(() => load(query))
  }
  const actions: SessionActions = {
    openHandle: (handle) => open({ kind: 'session', handle }),
    openSubject: (subject) => open({ kind: 'subject', subject }),
    end: (request, what) => confirm(endAction(request, what, setReceipt)),
  }
  // An end changes the view, and so do the writes of a region that confirms it after a partition.
  useEffect(() => void refresh(), [receipt?.at, receipt && pendingRegions(receipt).length])
  // Move the focus to the receipt, because the button that had it disappears with its session.
  const announced = useRef<HTMLDivElement>(null)
  useEffect(() => receipt && announced.current!.focus(), [receipt?.at])
  const { name: home, status } = regions[0]!
  const warning = status && partialViewText(status)
  const isRecent = found?.query.kind === 'recent'
  return (
    <>
      <SearchForm input={input} search={search} />
      {warning && <p class="notice warn">{warning}</p>}
      <div ref={announced} tabIndex={-1} class="announced" aria-live="polite">
        {receipt && <Receipt key={receipt.at} home={home} receipt={receipt} update={setReceipt} />}
      </div>
      <Failure error={error} lead="The search failed." />
      {found && <Result found={found} {...actions} />}
      {found?.possibleSubject && <AsSubject open={() => visit(() => subjectLike(found.possibleSubject!))} />}
      {isBusy && <Empty title="Searching…" />}
      {!isRecent && (
        <p>
          <button type="button" class="link" onClick={() => open({ kind: 'recent' })}>
            Back to recent sessions
          </button>
        </p>
      )}
      <Recent view={isRecent ? found : undefined} {...actions} />
      {dialog}
    </>
  )
}
