/** The paged list of the most recently written live sessions, which the Sessions page shows before any search. */
import type { AdminAnswer } from '@sojourn/wire'
import { LACKS_SUBJECTS_TEXT } from '@sojourn/wire/edge'
import { useEffect, useState } from 'preact/hooks'
import { ask } from '../api.js'
import { shortHandle } from '../format.js'
import { Card, Device, Empty, Failure, Name, Table, Time } from '../parts/blocks.js'
import { HIDDEN_NAME, HiddenSubjects, loginText, type SessionActions } from './details.js'
import type { Found } from './find.js'
import { saveSubjects } from './saved-views.js'

type Page = AdminAnswer<'recent'>

const List = ({ sessions, lacksSubjects, openSubject, openHandle }: Page & SessionActions) => (
  <Table
    label="Live sessions"
    rows={sessions}
    keyOf={({ handle }) => handle}
    columns={{
      Subject: ({ subject, hiddenSubject }) =>
        hiddenSubject ? (
          HIDDEN_NAME
        ) : subject === undefined ? (
          <span class="muted">{lacksSubjects ? 'Not recorded' : 'Guest'}</span>
        ) : (
          <button type="button" class="link" onClick={() => openSubject(subject)}>
            <Name class="prose" text={subject} />
          </button>
        ),
      Device: ({ device }) => device && <Device label={device} />,
      Login: (session) => (session.subject ?? session.hiddenSubject) && loginText(session),
      'Last used': ({ lastUsedAt }) => <Time at={lastUsedAt} />,
      Expires: ({ expiresAt }) => <Time at={expiresAt} />,
      Handle: ({ handle }) => (
        <button type="button" class="link" title={handle} onClick={() => openHandle(handle)}>
          <code>{shortHandle(handle)}</code>
        </button>
      ),
    }}
  />
)

/** Keeps its page number while it is hidden, and reloads for each new `view`. It never refreshes by itself. */
export const Recent = ({ view, ...actions }: { view: Found | undefined } & SessionActions) => {
  /** The position of each page after the first, up to the current one. */
  const [trail, setTrail] = useState<readonly string[]>([])
  const [loaded, setLoaded] = useState<{ trail: readonly string[]; page?: Page; error?: Error }>()
  useEffect(() => {
    if (view === undefined) return undefined
    const request = new AbortController()
    ask('POST', 'recent', { before: trail.at(-1) }, request.signal).then(
      (page) => request.signal.aborted || setLoaded({ trail, page }),
      (error: Error) => request.signal.aborted || setLoaded({ trail, error }),
    )
    return () => request.abort()
  }, [view, trail])
  useEffect(() => saveSubjects(loaded?.page?.sessions ?? []), [loaded])
  if (view === undefined || loaded === undefined) return null
  const { trail: shown, page, error } = loaded
  // Uses `aria-disabled`, because `disabled` would take the focus from the button on the last page.
  const pageButton = (label: string, to: readonly string[] | undefined) => (
    <button type="button" class="small" aria-disabled={!to} onClick={() => to && setTrail(to)}>
      {label}
    </button>
  )
  const controls = (
    <div class="row">
      <span class="muted small" role="status">
        Page {shown.length + 1}
      </span>
      {pageButton('Newer', shown.length > 0 ? shown.slice(0, -1) : undefined)}
      {pageButton('Older', page?.next === undefined ? undefined : [...shown, page.next])}
      {pageButton('Refresh', [])}
    </div>
  )
  return (
    <Card title="Recent sessions" aside={controls}>
      <Failure error={error} lead="The list could not be loaded." />
      <HiddenSubjects sessions={page?.sessions ?? []} />
      {page?.lacksSubjects && <p class="notice">{LACKS_SUBJECTS_TEXT}</p>}
      {page?.sessions.length ? (
        <List {...page} {...actions} />
      ) : (
        page && (
          <Empty title={page.next || shown.length > 0 ? 'No live sessions on this page' : 'No live sessions'}>
            Sessions appear here when an app creates or uses them.
          </Empty>
        )
      )}
    </Card>
  )
}
