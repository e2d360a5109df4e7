/** Describes a session to operators, also after it has ended or expired. */
import { dataToJson, decodeDetails, type End, expiresAt, keysOf, type SessionKey } from '@sojourn/core/internal'
import type { Inspection } from '@sojourn/wire'
import type { Runtime } from './runtime.js'

const endedBy = ({ reason, stamp }: End) => ({ state: 'ended', cause: reason, endedAt: stamp.time }) as const

const fieldOf = (value: unknown, key: string): unknown =>
  typeof value === 'object' && value !== null && Object.hasOwn(value, key) ? Reflect.get(value, key) : undefined

const valuesAt = (data: object, pointers: readonly string[]) =>
  Object.fromEntries(pointers.map((pointer) => [pointer, keysOf(pointer).reduce(fieldOf, data)]))

/** Does not renew the session. @param pointers the fields to include if it is live */
export const inspectSession = async (
  { store, logins, subjects, settings }: Runtime,
  key: SessionKey,
  pointers: readonly string[],
): Promise<Inspection> => {
  const reading = await store.readCommitted(key, 'scan')
  if (reading.state !== 'held') return { state: reading.state === 'corrupt' ? 'corrupt' : 'unknown' }
  const { record } = reading
  if (record.kind === 'ended') return endedBy(record.end)
  const { lease, limit, identity } = record
  const login = identity?.authentication
  const details = {
    createdAt: limit.createdAt,
    lastUsedAt: lease.stamp.time,
    ...(login && { ...logins.shown(login), region: decodeDetails(login.details).region }),
  }
  const cut = subjects.cutOf(key, record)
  if (cut) return { ...endedBy(cut), ...details }
  const deadline = expiresAt(record)
  if (deadline <= settings.ports.clock.now())
    return { state: 'expired', cause: deadline === limit.deadline ? 'absolute' : 'idle', endedAt: deadline, ...details }
  const data = pointers.length > 0 ? valuesAt(dataToJson(store.viewOf(reading)!.data), pointers) : undefined
  return { state: 'live', expiresAt: deadline, ...details, data }
}
