/** Describes a session for operators (the CLI and the console), even after it has ended or expired. */
import {
  type Authentication,
  childOf,
  dataToJson,
  decodeDetails,
  type End,
  endOfSuccessors,
  expiresAt,
  keysOf,
  type LiveRecord,
  matchSecret,
  opensUntil,
  replacementOf,
  type SecretHash,
  type SessionKey,
} from '@sojourn/core/internal'
import type { Inspection } from '@sojourn/wire'
import { causeOfExpiry } from './outbox/outbox-events.js'
import type { Runtime } from './runtime.js'

const describeEnd = ({ reason, timestamp }: End) =>
  ({ state: 'ended', cause: reason, endedAt: timestamp.time }) as const

/** Returns the values that a pointer matches, each with its own pointer. `*` matches any key. */
const fieldsAt = (value: unknown, [key, ...rest]: readonly string[], pointerSoFar = ''): [string, unknown][] => {
  if (key === undefined) return [[pointerSoFar, value]]
  const fields = typeof value === 'object' && value !== null ? Object.entries(value) : []
  return fields.flatMap(([name, field]) =>
    key === name || key === '*' ? fieldsAt(field, rest, childOf(pointerSoFar, name)) : [],
  )
}

const valuesAt = (data: object, pointers: readonly string[]) =>
  Object.fromEntries(pointers.flatMap((pointer) => fieldsAt(data, keysOf(pointer))))

/** Says if an id is current, or how it was replaced. It says neither of a secret that the record does not know. */
const describeId = (record: LiveRecord, secret: SecretHash | undefined, now: number): Partial<Inspection> => {
  const credentials = record.identity?.credentials
  if (secret === undefined) return credentials ? { needsSecret: true } : {}
  const match = matchSecret(credentials, secret, now)
  const replacement = replacementOf(record, secret)
  if (match === 'unknown') return replacement ? { replacedId: replacement } : {}
  const graceEnd = opensUntil(credentials, () => secret)
  if (graceEnd === undefined) return { isCurrentId: true }
  // The credentials remember more rotations than the list of replaced ids, but not their times.
  return { replacedId: { by: 'rotation', ...replacement, ...(match === 'open' && { opensUntil: graceEnd }) } }
}

const describeLogin = ({ logins }: Runtime, login: Authentication): Partial<Inspection> => {
  const decoded = logins.decodeLogin(login)
  const { region, encryptedSubject } = decodeDetails(login.details)
  const isHidden = decoded.subject === undefined && Boolean(encryptedSubject?.length)
  return { ...decoded, region, ...(isHidden && { hiddenSubject: logins.keys ? 'otherKey' : 'noKey' }) }
}

/**
 * Describes a session without renewing it.
 * @param pointers the fields to include if it is live
 * @param secret identifies an id to check. Unlike in a read, a replaced one does not count as reused
 */
export const inspectSession = async (
  runtime: Runtime,
  key: SessionKey,
  pointers: readonly string[],
  secret?: SecretHash,
): Promise<Inspection> => {
  const { store, subjects, clock } = runtime
  const reading = await store.readCommitted(key, 'scan')
  // `held` means that the store has a readable record.
  if (reading.state !== 'held') return { state: reading.state === 'corrupt' ? 'corrupt' : 'unknown' }
  const { record } = reading
  // A session that has moved to a successor and was logged out has ended by that logout, whichever came first.
  if (record.kind === 'ended') return describeEnd(endOfSuccessors(record) ?? record.end)
  const { idle, limit, identity } = record
  const login = identity?.authentication
  const details = {
    createdAt: limit.createdAt,
    lastUsedAt: idle.timestamp.time,
    ...(login && describeLogin(runtime, login)),
  }
  const cutoff = subjects.cutoffFor(key, record)
  if (cutoff) return { ...describeEnd(cutoff), ...details }
  const deadline = expiresAt(record)
  if (deadline <= clock.now()) return { state: 'expired', cause: causeOfExpiry(record), endedAt: deadline, ...details }
  const data = pointers.length > 0 ? valuesAt(dataToJson(store.viewOf(reading)!.data), pointers) : undefined
  return { state: 'live', expiresAt: deadline, ...details, ...describeId(record, secret, clock.now()), data }
}
