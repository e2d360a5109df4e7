/**
 * Checks that an object is never a mixture of two assignments [DOC-6], and that an edit never lands in an object that
 * replaced the edited one [DOC-7]. Simulated users write the same name into every field of `user`, so a field with
 * another name reveals a violation.
 */
import { answersWithData, violation } from '../world/expectations.js'
import type { Checker, SessionData, Violation } from '../world/history.js'

export const checkObjects: Checker = function* (history) {
  for (const { op, seen } of answersWithData(history))
    yield* findMixedUser(seen.data, `${op.kind} in ${op.region}: ${op.session.name}`)
  for (const { region, sessions } of history.settledStates ?? [])
    for (const [name, { data }] of sessions) yield* findMixedUser(data, `in ${region}, at the end, ${name}`)
}

/** Reports a field of `user` that belongs to another user. Only the field `seen` is set by an edit. */
const findMixedUser = function* ({ user }: SessionData, where: string): Iterable<Violation> {
  const foreignField = Object.entries(user ?? {}).find(([, value]) => value !== user!.name)
  if (foreignField === undefined) return
  const [field] = foreignField
  const rule = field === 'seen' ? 'DOC-7' : 'DOC-6'
  yield violation(rule, `${where} has the user ${JSON.stringify(user)}, of whom nobody set ${JSON.stringify(field)} so`)
}
