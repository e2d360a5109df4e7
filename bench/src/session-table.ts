/** Sessions in a database, each as one value of JSON, or field by field. */
import type { SessionData } from './session-data.js'

/** Some or all fields of a session. */
export type Fields = Partial<SessionData>

/** `regions` is the size of the quorum, including this region. */
export interface SessionTable {
  /** True if `put` keeps the fields that it is not given. */
  readonly isByField: boolean
  get(id: string, regions: number): Promise<Fields | undefined>
  put(id: string, fields: Fields, regions: number): Promise<unknown>
  /** Starts the expiry of a new session, unless `put` does. */
  expire?(id: string): Promise<unknown>
  delete(id: string): Promise<unknown>
}

/** Returns the JSON of each field. */
export const encodeFields = (fields: Fields): Record<string, string> =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, JSON.stringify(value)]))

/** A write after a logout leaves a field without a user. An app would not take that for a session, so it is none. */
export const decodeFields = (texts: Readonly<Record<string, string | null>>): Fields | undefined => {
  if (!texts.user) return undefined
  const fields: Record<string, unknown> = {}
  for (const name in texts) fields[name] = JSON.parse(texts[name] ?? 'null')
  return fields
}
