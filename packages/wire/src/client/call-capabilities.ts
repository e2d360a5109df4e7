/** Collects the capabilities that the rows of calls declare (`core/api/calls.ts`), for the client protocol's dialect. */
import { CALLS, type CallFields, type CallRows, type Capability } from '@sojourn/core/internal'

type NameIn<Declared> = Declared extends { readonly since: infer Since }
  ? NonNullable<Since> extends Capability<infer Name>
    ? Name
    : never
  : never

type NamesInFields<Fields> = { [name in keyof Fields]: NameIn<Fields[name]> }[keyof Fields]

/** The names of those capabilities. */
export type CallCapabilityName = {
  [name in keyof CallRows]:
    | NameIn<CallRows[name]>
    | (CallRows[name] extends { readonly fields: infer Fields } ? NamesInFields<Fields> : never)
}[keyof CallRows]

const capabilitiesIn = (fields: CallFields): (Capability | undefined)[] =>
  Object.values(fields).flatMap(({ since, laterValues, form }) => [
    since,
    laterValues?.since,
    ...(typeof form === 'object' ? capabilitiesIn(form) : []),
  ])

const calls = Object.values(CALLS)
/** Those of whole calls come first, because a handshake names the capabilities of one version in this order. */
const declared = [...calls.map(({ since }) => since), ...calls.flatMap(({ fields }) => capabilitiesIn(fields))]

export const CALL_CAPABILITIES = [...new Set(declared)].filter(
  (capability) => capability !== undefined,
) as readonly Capability<CallCapabilityName>[]
