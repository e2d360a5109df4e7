/** One session: its state, why it ended, and the data that the settings allow. */
import { deviceName } from '@sojourn/core/edge'
import type { Inspection } from '@sojourn/wire'
import { explainEnd, HIDDEN_SUBJECT_TEXTS } from '@sojourn/wire/edge'
import { dateTime, shortHandle } from '../format.js'
import { Card, Facts, Name, Table } from '../parts/blocks.js'
import { type FoundSession, isWrongId } from './find.js'
import type { EndTarget } from './saved-views.js'

export interface SessionActions {
  readonly openSubject: (subject: string) => void
  readonly openHandle: (handle: string) => void
  readonly end: (target: EndTarget) => void
}

const TITLES = {
  live: 'Live session',
  ended: 'Why did this session end?',
  expired: 'Why did this session expire?',
  unknown: 'Unknown session',
  corrupt: 'Corrupt record',
}

/** The usual authentication methods of RFC 8176. Others are shown as the app gave them. */
const METHODS = new Map([
  ['pwd', 'password'],
  ['otp', 'one-time password'],
  ['mfa', 'multi-factor'],
  ['sms', 'SMS code'],
  ['pin', 'PIN'],
  ['hwk', 'hardware key'],
  ['swk', 'software key'],
  ['fpt', 'fingerprint'],
  ['sc', 'smart card'],
])

/** Says how and where the user logged in, such as "password + PIN, level aal2, region us". */
export const loginText = ({ auth, region }: Pick<Inspection, 'auth' | 'region'>): string => {
  const methods = auth?.amr?.map((method) => METHODS.get(method) ?? method).join(' + ')
  return [methods, auth?.acr && `level ${auth.acr}`, region && `region ${region}`].filter(Boolean).join(', ')
}

const SessionData = ({ data }: Pick<Inspection, 'data'>) => {
  const fields = Object.entries(data ?? {})
  if (fields.length === 0)
    return (
      <p class="muted">
        {data ? 'This session has none of the fields in' : 'Session data is hidden. To show fields, list them in'}{' '}
        <code>console.showData</code>.
      </p>
    )
  return (
    <Table
      label="Session data"
      rows={fields}
      keyOf={([pointer]) => pointer}
      columns={{
        Field: ([pointer]) => <code>{pointer}</code>,
        Value: ([, value]) => <pre>{JSON.stringify(value, undefined, 2)}</pre>,
      }}
    />
  )
}

const ReplacedId = ({ by, at, opensUntil }: NonNullable<Inspection['replacedId']>) => (
  <p class="notice warn" role="status">
    A {by} replaced this id{at && ` on ${dateTime(at)}`}.{' '}
    {opensUntil ? `It opens the session only until ${dateTime(opensUntil)}.` : 'It no longer opens the session.'} The
    session below lives on under a newer id.
  </p>
)

/** Says why the names of logged-in users are missing. */
export const HiddenSubjects = ({ sessions }: { sessions: readonly Pick<Inspection, 'hiddenSubject'>[] }) => {
  const cause = sessions.find(({ hiddenSubject }) => hiddenSubject)?.hiddenSubject
  return cause && <p class="notice warn">{HIDDEN_SUBJECT_TEXTS[cause]}</p>
}

export const HIDDEN_NAME = <span class="muted">A user (name hidden)</span>

const WrongId = ({ open }: { open: () => void }) => (
  <Card title="This id opens no session">
    <p class="notice warn" role="status">
      Its first half belongs to a live session, but this region does not know its second half. Most likely, the id is
      mistyped or cut off. Otherwise, it is too new to have arrived here, or too old to be remembered.
    </p>
    <p>
      <button type="button" onClick={open}>
        Show that session
      </button>
    </p>
  </Card>
)

const SubjectFact = ({ session, openSubject }: { session: Inspection } & Pick<SessionActions, 'openSubject'>) => {
  const { subject, hiddenSubject } = session
  if (subject === undefined) return hiddenSubject ? HIDDEN_NAME : <span class="muted">Not kept after the end</span>
  return (
    <button type="button" class="link" onClick={() => openSubject(subject)}>
      <Name text={subject} />
    </button>
  )
}

export const SessionDetails = ({ query, session, openSubject, openHandle, end }: FoundSession & SessionActions) => {
  const { handle, isById } = query
  if (isWrongId({ query, session })) return <WrongId open={() => openHandle(handle)} />
  const { state, cause, subject, device, replacedId } = session
  const time = (at: number | undefined) => at && dateTime(at)
  const isLive = state === 'live'
  return (
    <Card
      title={replacedId ? 'Replaced id' : TITLES[state]}
      aside={
        isLive && (
          <button
            type="button"
            class="danger"
            onClick={() => end({ handle, label: device ? deviceName(device) : shortHandle(handle), subject })}
          >
            End this one
          </button>
        )
      }
    >
      {isById && <p class="muted">You pasted a session id. It is a secret, so the console sent only hashes of it.</p>}
      {replacedId && <ReplacedId {...replacedId} />}
      {!isLive && (
        <p class={cause === 'reused' || state === 'corrupt' ? 'notice warn' : 'notice'} role="status">
          {explainEnd(session)}
        </p>
      )}
      <HiddenSubjects sessions={[session]} />
      <Facts
        facts={{
          Handle: <code>{handle}</code>,
          Reason: cause,
          Subject: (subject || session.hiddenSubject || state === 'ended') && (
            <SubjectFact session={session} openSubject={openSubject} />
          ),
          Device: device && <Name text={deviceName(device)} />,
          Login: loginText(session),
          Created: time(session.createdAt),
          'Last used': time(session.lastUsedAt),
          Expires: time(session.expiresAt),
          Ended: time(session.endedAt),
          'User-Agent': device && deviceName(device) !== device && <Name text={device} />,
        }}
      />
      {isLive && <SessionData data={session.data} />}
    </Card>
  )
}
