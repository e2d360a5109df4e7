/** Runs the steps of a request on the session of any framework. */
import type { AnyData } from '@sojourn/core'
import { FIELDS, isLogin, isLogout, REMEMBERED_MS, type Step } from './history.js'

/** The session of a request, in the manner of its framework. */
export interface Handled {
  /** The current object: some frameworks give a new one after a logout. */
  data(): AnyData
  flash(message: string): void
  take(): string[]
  /** @param ms undefined for the default, which only apps of express-session have to restore */
  remember(ms: number | undefined): void
  save(): Promise<unknown>
  destroy(): Promise<unknown>
  regenerate(): Promise<unknown>
  /** Assigns null to the session. */
  drop(): unknown
}

/** The session as the handler found it, and the messages that it took. */
export interface Seen {
  readonly user?: string
  readonly a?: string
  readonly b?: string
  readonly views?: number
  readonly taken: readonly string[]
}

export interface Work {
  /** Begins with the name of the browser. The values that the request writes begin with it. */
  readonly name: string
  readonly steps: readonly Step[]
  pause(): Promise<void>
  /** Called before a login or logout. */
  switches(): void
}

const TOO_LARGE = 'x'.repeat(530_000)

/** The user of a login step. */
export const userOf = (name: string, step: Step): string =>
  step === 'login too large' ? `${name} refused` : `${name[0]} ${step === 'login bob' ? 'bob' : 'ada'}`

const logIn = (session: Handled, user: string) => {
  if (![undefined, user].includes(session.data().user)) session.remember(undefined)
  session.data().user = user
}

type Run = (session: Handled, step: { value: string; user: string; taken: string[]; work: Work }) => unknown

const STEPS: Record<Step, Run> = {
  'write a': (session, { value }) => Object.assign(session.data(), { a: value }),
  'write b': (session, { value }) => Object.assign(session.data(), { b: value }),
  count: (session) => Object.assign(session.data(), { views: (session.data().views ?? 0) + 1 }),
  flash: (session, { value }) => session.flash(value),
  take: (session, { taken }) => taken.push(...session.take()),
  remember(session, { value }) {
    session.data().rememberedBy = value
    session.remember(REMEMBERED_MS)
  },
  pause: (_, { work }) => work.pause(),
  save: (session) => session.save(),
  'save!': (session) => void session.save(),
  'login ada': (session, { user }) => logIn(session, user),
  'login bob': (session, { user }) => logIn(session, user),
  'login with regenerate': (session, { user }) => session.regenerate().then(() => logIn(session, user)),
  'login too large': (session, { user }) => Object.assign(session.data(), { user, groups: TOO_LARGE }),
  logout: (session) => session.destroy(),
  'logout!': (session) => void session.destroy(),
  'logout by null': (session) => session.drop(),
}

/** Returns the body of the response. */
export const handle = async (work: Work, session: Handled): Promise<Seen> => {
  const found = session.data()
  const seen = Object.fromEntries(['user', 'views', ...FIELDS].map((field) => [field, found[field]]))
  const taken: string[] = []
  for (const [index, step] of work.steps.entries()) {
    if (isLogin(step) || isLogout(step)) work.switches()
    // Steps that return no promise leave no turn to a logout that is under way.
    const done = STEPS[step](session, { value: `${work.name}.${index}`, user: userOf(work.name, step), taken, work })
    if (done instanceof Promise) await done
    if (!session.data()) break
  }
  return { ...seen, taken }
}
