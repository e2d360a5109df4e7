/**
 * Adapts the JSON form of calls to the version of a server, by the rows of the calls (`core/api/calls.ts`). Edge
 * functions bundle this file, so it must not need Node.js.
 *
 * HTTP has no handshake. So a request with later fields names the version that it needs, and an older server refuses it
 * as a whole, without running any of its calls. The client then sends it again, without the fields that may be omitted.
 */
import type { CallDeclaration, CallField, CallFields, Capability, Option } from '@sojourn/core/internal'
import type { JsonCall } from './json-calls.js'

/** The version of a server that reports none. Such a server refuses any request that names a version. */
export const UNREPORTED_VERSION = 13

type Values = { readonly [name: string]: unknown }

/** The first version whose JSON protocol has the field. No context was sent before servers reported their version. */
const versionOf = ({ role, since }: CallField): number =>
  Math.max(since?.version ?? 0, role === 'context' ? UNREPORTED_VERSION + 1 : 0)

const versionOfValues = (fields: CallFields, values: Values | undefined): number => {
  let version = 0
  for (const name in values) {
    const field = fields[name]
    const value = values[name]
    if (field === undefined || value === undefined) continue
    const { form, laterValues } = field
    version = Math.max(version, versionOf(field), typeof form === 'object' ? versionOfValues(form, value as Values) : 0)
    if (laterValues?.values.includes(value)) version = Math.max(version, laterValues.since.version ?? 0)
  }
  return version
}

/**
 * Returns the version that a server needs for a call. A server that is even older than {@link UNREPORTED_VERSION}
 * refuses an unknown call or option by itself.
 */
export const jsonVersionOf = ({ fields, since }: CallDeclaration, { options, context }: JsonCall): number =>
  Math.max(UNREPORTED_VERSION, since?.version ?? 0, versionOfValues(fields, options), versionOfValues(fields, context))

const mayOmit = (field: CallField, value: unknown): boolean =>
  (field.since as Capability).lacking === undefined || value === (field as Partial<Option>).fallback

const valuesFor = (version: number, fields: CallFields, values: Values): Values => {
  const kept: { [name: string]: unknown } = {}
  for (const [name, value] of Object.entries(values)) {
    const field = fields[name]
    if (field && versionOf(field) > version && mayOmit(field, value)) continue
    kept[name] = typeof field?.form === 'object' ? valuesFor(version, field.form, value as Values) : value
  }
  return kept
}

/** Removes the later fields of a call that may be omitted. The result may still need a later version. */
export const jsonForVersion = (version: number, { fields }: CallDeclaration, json: JsonCall): JsonCall => {
  const options = json.options && valuesFor(version, fields, json.options)
  const context = valuesFor(version, fields, json.context ?? {})
  return { ...json, options, context: Object.keys(context).length > 0 ? context : undefined }
}
