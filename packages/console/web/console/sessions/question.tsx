/** A subject can look like a secret id. Only the operator knows which it is, so the text is sent at their request. */
import { possibleHandleIn, SHORT_HANDLE_DIGITS } from '@sojourn/wire/edge'
import { Card } from '../parts/blocks.js'
import { type Found, load, mayBeId, sessionLike, sessionQueriesOf, subjectLike } from './find.js'

interface Props {
  readonly text: string
  readonly visit: (work: () => Promise<Found>) => void
}

/** Asks what a text is, after no session has matched it. */
export const Question = ({ text, visit }: Props) => {
  const { byId, byHandle } = sessionQueriesOf(text)
  const sent = byHandle[0] ? `sent only ${SHORT_HANDLE_DIGITS} of its digits, to look for a handle` : 'not sent it'
  const handle = byHandle[0]?.handle ?? possibleHandleIn(text)
  const answer = (label: string, work: () => Promise<Found>) => (
    <button type="button" onClick={() => visit(work)}>
      {label}
    </button>
  )
  return (
    <Card title="Is this a user or a session?">
      <p class="notice" role="status">
        {mayBeId(text)
          ? `The text may name a user, but it may also be a secret cookie, so the console has ${sent}. No session in this region has it as its id${byHandle[0] ? ' or handle' : ''}.`
          : 'The text matches no session in this region: not as a user, a handle or an id.'}
      </p>
      <p class="row start">
        {answer('A user: show their sessions', () => subjectLike(text))}
        {answer('A session id or cookie', () => load(byId[0]!))}
        {handle && answer('A handle', () => sessionLike({ handle }))}
      </p>
    </Card>
  )
}

/** Offers the other interpretation of a text that is shown as an id. */
export const AsSubject = ({ text, visit }: Props) => (
  <p class="row start">
    <button type="button" onClick={() => visit(() => subjectLike(text))}>
      Open as a subject
    </button>
    <span class="muted">If the text names a user, this sends it to the server, and lets you end their sessions.</span>
  </p>
)
