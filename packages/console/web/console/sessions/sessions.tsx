/** The Sessions page, where an operator browses, searches and ends sessions. */
import { deviceName } from '@sojourn/core/edge'
import { LACKS_SUBJECTS_TEXT, partialViewText } from '@sojourn/wire/edge'
import type { Ref } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { ask } from '../api.js'
import type { Cluster } from '../cluster.js'
import { count, shortHandle } from '../format.js'
import { onFields } from '../hooks.js'
import { Card, Device, Empty, Failure, Name, Table, Time } from '../parts/blocks.js'
import { type Action, useConfirm } from '../parts/confirm.js'
import { loginText, type SessionActions, SessionDetails } from './details.js'
import { type Found, find, load, MAX_LISTED, mayBeId, type Query } from './find.js'
import { AsSubject, Question } from './question.js'
import { pendingRegions, Receipts, Target, useReceipts } from './receipt.js'
import { Recent } from './recent.js'
import type { EndTarget, SentEnd } from './saved-views.js'
import { useView } from './view.js'

const Devices = ({ subject, sessions = [], openHandle, end }: { subject: string } & Found & SessionActions) => (
  <Card
    title={<Name text={subject} />}
    aside={
      <button type="button" class="danger" onClick={() => end({ subject })}>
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
              <button type="button" class="danger" onClick={() => end({ handle, label: deviceName(device), subject })}>
                End this one
              </button>
            </>
          ),
        }}
      />
    )}
  </Card>
)

const endAction = (target: EndTarget, ended: (receipt: SentEnd) => void): Action => {
  const isSubject = !('handle' in target)
  const request = isSubject
    ? ({ call: 'subject', subject: target.subject } as const)
    : ({ call: 'handle', handle: target.handle } as const)
  return {
    question: (
      <>
        End <Target target={target} />?
      </>
    ),
    body: (
      <p>
        {isSubject ? 'Every device' : 'The device'} is logged out in all regions, and loses its session data. You cannot
        undo this, but the user can log in again.
      </p>
    ),
    verb: isSubject ? 'End all sessions' : 'End session',
    isDestructive: true,
    command: isSubject ? 'end --subject' : `end --handle ${target.handle}`,
    // Write locally: a quorum error would hide that the end has happened. The receipt shows how far it has spread.
    run: async (_, signal) =>
      ended({ ...(await ask('POST', 'end', { ...request, write: 'local' }, signal)), target, at: Date.now() }),
  }
}

/** Shows the command that searches the archive, if a search has found nothing. The command asks for a subject. */
const ArchiveHint = ({ query, session, sessions, lacksSubjects }: Found) => {
  if (lacksSubjects || (session?.state !== 'unknown' && sessions?.length !== 0)) return null
  // The archive cannot be searched by the first digits of a handle.
  const flag =
    query.kind !== 'session' ? '--subject' : `--handle ${query.handle.length === 32 ? query.handle : '<all 32 digits>'}`
  return (
    <p class="notice">
      The archive keeps sessions after they have ended or expired. Search it with{' '}
      <code>sojourn archive find {flag}</code>
    </p>
  )
}

type ResultProps = { found: Found; visit: (work: () => Promise<Found>) => void } & SessionActions

const Result = ({ found, visit, ...actions }: ResultProps) => {
  const { query, session, others = [], possibleSubject } = found
  if (query.kind === 'question') return <Question text={possibleSubject!} visit={visit} />
  if (query.kind === 'subject' && found.lacksSubjects)
    return (
      <Card title={<Name text={query.subject} />}>
        <p class="notice warn" role="status">
          {LACKS_SUBJECTS_TEXT} Until then, search by a cookie or a handle.
        </p>
      </Card>
    )
  if (query.kind === 'subject') return <Devices subject={query.subject} {...found} {...actions} />
  return (
    query.kind === 'session' && (
      <>
        {others.length > 0 && (
          <p class="muted" role="status">
            The text has {others.length + 1} matches.
          </p>
        )}
        {[{ query, session: session! }, ...others].map((each) => (
          <SessionDetails key={each.query.handle + each.query.secretHash} {...each} {...actions} />
        ))}
        {possibleSubject && <AsSubject text={possibleSubject} visit={visit} />}
      </>
    )
  )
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

/** Returns the text of the search field for a view. It is empty if a handle would ask another question. */
const textOf = (query: Query): string =>
  query.kind === 'subject'
    ? query.subject
    : query.kind === 'session' && !query.isById && !query.others?.length
      ? query.handle
      : ''

export const Sessions = ({ regions, isShown }: Cluster & { isShown: boolean }) => {
  const input = useRef<HTMLInputElement>(null)
  const showText = (text: string) => {
    input.current!.value = text
  }
  const { receipts, addReceipt, dropCompleteReceipts } = useReceipts()
  const { found, error, isBusy, refresh, ...view } = useView(isShown, (query) => {
    showText(textOf(query))
    if (query.kind === 'recent') input.current!.focus()
  })
  const [dialog, confirm] = useConfirm()
  const visit = (work: () => Promise<Found>) => {
    dropCompleteReceipts()
    view.visit(work)
  }
  const search = (text: string) => {
    if (text === '' || (found && text === textOf(found.query))) return refresh()
    // A text that may be a secret id is cleared from the field at once.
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
    end: (target) => confirm(endAction(target, addReceipt)),
  }
  // An end changes the view, and so do the writes of a region that confirms it after a partition.
  useEffect(() => found && refresh(), [receipts[0]?.at, receipts.flatMap(pendingRegions).length])
  const { name: home, status } = regions[0]!
  const warning = status && partialViewText(status)
  const isRecent = found?.query.kind === 'recent'
  return (
    <>
      <SearchForm input={input} search={search} />
      {warning && <p class="notice warn">{warning}</p>}
      <Receipts home={home} receipts={receipts} />
      <Failure error={error} lead="The search failed." />
      {found && <Result found={found} visit={visit} {...actions} />}
      {found && status?.replica.events?.archive && <ArchiveHint {...found} />}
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
