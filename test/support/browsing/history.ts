/** Random histories of two browsers: rounds of requests that overlap, with time and faults between them. */
import * as fc from 'fast-check'

export const IDLE_MS = 1_800_000
export const REMEMBERED_MS = 5 * IDLE_MS
export const FIELDS = ['a', 'b'] as const

/** A step of a handler. Steps that end in `!` are not awaited. */
export type Step =
  | `write ${(typeof FIELDS)[number]}`
  | 'count'
  | 'flash'
  | 'take'
  | 'remember'
  | 'pause'
  | 'save'
  | 'save!'
  | 'login ada'
  | 'login bob'
  | 'login with regenerate'
  | 'login too large'
  | 'logout'
  | 'logout!'
  | 'logout by null'

/**
 * An `asset` has the same address for all, and any cache may keep it. A `beacon` is answered with a constant, and a
 * `return` is a form that another site posts.
 */
export type Kind = 'page' | 'asset' | 'beacon' | 'return'

export interface Plan {
  readonly browser: 0 | 1
  readonly kind: Kind
  readonly steps: readonly Step[]
}

export interface Round {
  /** The time that passes before it, in idle timeouts. */
  readonly wait: number
  /** True if a job or a socket then uses the session of each browser. */
  readonly job: boolean
  /** The store is `away`, `refuses` one call, or `loses` one answer. */
  readonly fault: 'none' | 'away' | 'refuses' | 'loses'
  /** The calls of the store that succeed before the fault. */
  readonly callsBefore: number
  readonly requests: readonly Plan[]
  /** Seeds the order of everything that overlaps. */
  readonly order: number
  /** True if its browsers load a page afterwards, as all do after the last round. */
  readonly looks: boolean
}

export interface History {
  readonly isStoreSlow: boolean
  readonly guestsWhenAway: boolean
  /** True if express-session must give the same results. */
  readonly isPlain: boolean
  readonly rounds: readonly Round[]
}

/** Shrinks toward the first. */
const among = <const T>(...values: readonly T[]) => fc.constantFrom(...values)

export const isLogin = (step: Step): boolean => step.startsWith('login')
export const isLogout = (step: Step): boolean => step.startsWith('logout')

const WRITES: readonly Step[] = ['write a', 'write b', 'count', 'flash', 'flash', 'take', 'take', 'remember', 'save']
const LOGINS: readonly Step[] = ['login ada', 'login ada', 'login bob', 'login with regenerate']

/** A handler logs in or out at most once, and express-session has no session after a logout. */
const steps = (writes: readonly Step[], identities: readonly Step[], isPlain: boolean) =>
  fc
    .tuple(
      fc.array(among(...writes), { maxLength: 3 }),
      fc.option(among(...identities), { freq: 2, nil: undefined }),
      fc.array(among(...writes), { maxLength: 2 }),
    )
    .map(([before, identity, after]): Step[] => {
      if (identity === undefined) return before
      const isLast = identity === 'logout by null' || (isPlain && isLogout(identity))
      return [...before, identity, ...(isLast ? [] : after)]
    })

const plainRound = fc.record<Round>({
  // No sum of these comes close to a deadline, where the granularity of renewals would show.
  wait: among(0, 0, 0.6, 0.6, 3),
  job: among(false),
  fault: among('none'),
  callsBefore: among(0),
  requests: fc
    .record<Plan>({ browser: among(0), kind: among('page'), steps: steps(WRITES, [...LOGINS, 'logout'], true) })
    .map((plan) => [plan]),
  order: among(0),
  looks: fc.boolean(),
})

const plan = fc
  .record<Plan>({
    browser: among(0, 0, 0, 0, 1),
    kind: among('page', 'page', 'page', 'page', 'page', 'asset', 'beacon', 'return'),
    steps: steps(
      [...WRITES, 'save!', 'pause', 'pause'],
      [...LOGINS, 'login too large', 'logout', 'logout!', 'logout by null'],
      false,
    ),
  })
  .map(({ browser, kind, steps }): Plan => {
    if (kind === 'asset') return { browser, kind, steps: steps.filter((step) => step === 'count') }
    // A beacon has no body to show messages in, and another site cannot log a user out.
    if (kind === 'beacon') return { browser, kind, steps: steps.filter((step) => step !== 'take') }
    return { browser, kind, steps: kind === 'return' ? steps.filter((step) => !isLogout(step)) : steps }
  })

const round = fc.record<Round>({
  wait: among(0, 0, 0, 0.07, 0.6, 0.6, 0.9, 0.9, 3),
  job: among(false, false, true),
  fault: among('none', 'none', 'none', 'none', 'none', 'away', 'refuses', 'loses'),
  callsBefore: among(0, 1, 2, 3),
  requests: fc.array(plan, { minLength: 1, maxLength: 3 }),
  order: fc.noBias(fc.nat(2 ** 30)),
  looks: among(false, true, true),
})

/** Most faults need a session that exists already. */
const OPENINGS: readonly (readonly Step[])[] = [
  [],
  ['write a', 'flash'],
  ['login ada', 'flash'],
  ['login ada', 'count'],
]
const CALM = { wait: 0, job: false, fault: 'none', callsBefore: 0, order: 0, looks: false } as const

const historyOf = (rounds: fc.Arbitrary<Round>, isPlain: boolean) =>
  fc.record<History>({
    isStoreSlow: fc.boolean(),
    guestsWhenAway: fc.boolean(),
    isPlain: among(isPlain),
    rounds: fc
      .tuple(among(...OPENINGS), fc.array(rounds, { minLength: 1, maxLength: 3 }))
      .map(([steps, others]) =>
        steps.length > 0 ? [{ ...CALM, requests: [{ browser: 0, kind: 'page', steps }] }, ...others] : others,
      ),
  })

/** A slow request overlaps another one, and both write. Few random histories have that without a fault or a login. */
export const OVERLAPPING_WRITES: readonly History[] = (['flash', 'write b'] as const).map((step) => ({
  isStoreSlow: false,
  guestsWhenAway: false,
  isPlain: false,
  rounds: [
    { ...CALM, requests: [{ browser: 0, kind: 'page', steps: ['login ada'] }] },
    {
      ...CALM,
      requests: [
        { browser: 0, kind: 'page', steps: [step, 'pause'] },
        { browser: 0, kind: 'page', steps: ['write a'] },
      ],
    },
  ],
}))

export const histories: fc.Arbitrary<History> = fc.oneof(
  { arbitrary: historyOf(round, false), weight: 5 },
  { arbitrary: historyOf(plainRound, true), weight: 1 },
)
