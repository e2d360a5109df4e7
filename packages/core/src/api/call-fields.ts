/**
 * The functions with which the row of a call (calls.ts) declares how its options travel to a server. A *field* is an
 * option, a part of the call's context, or a value that only the protocol uses. `@sojourn/wire` derives the encoding of
 * requests and the capabilities of both client protocols from these declarations (ADR 24).
 */
import { type Option, optionalGroup } from '../options/option-table.js'
import type { OptionRule } from '../options/options.js'

/**
 * The encodings of the binary protocol. `wire/src/client/field-forms.ts` defines them, and says what each is for.
 * `own field` marks an option that its request carries beside the arguments, and so needs code in `wire`.
 */
export type WireForm =
  | 'flag'
  | 'number'
  | 'duration'
  | 'level'
  | 'id'
  | 'hex'
  | 'handles'
  | 'name'
  | 'position'
  | 'positions'
  | 'subject'
  | 'device'
  | 'acr'
  | 'amr'
  | 'sid'
  | 'sidIfAny'
  | 'reason'
  | 'step'
  | 'atomic'
  | 'merge'
  | 'assigned'
  | 'within'
  | 'lists'
  | 'mergeLog'
  | 'writeId'
  | 'own field'

/** The addition to the client protocol with which a call or a field came. */
export interface Capability<Name extends string = string> {
  readonly name: Name
  /** The first version of the protocol that has it. Undefined if only the processes of a region offer it each other. */
  readonly version: number | undefined
  /**
   * What the error LINK_VERSION says that an older server lacks. Undefined if the call is still right without the field,
   * so that a client omits it for such a server.
   */
  readonly lacking: string | undefined
  /** The capability under which the processes of a region had the same fields before that version. */
  readonly regionName?: string
}

/**
 * Declares a capability whose fields a client omits for an older server.
 * @example omittedBefore(5, 'formerLogins')
 */
export const omittedBefore = <const Name extends string>(version: number, name: Name): Capability<Name> => ({
  name,
  version,
  lacking: undefined,
})

/**
 * Declares a capability without which a call fails with LINK_VERSION, because an older server would misunderstand it.
 * @example refusedBefore(11, 'storedLogins', 'corrections of logins')
 */
export const refusedBefore = <const Name extends string>(
  version: number,
  name: Name,
  lacking: string,
): Capability<Name> => ({ name, version, lacking })

/** Declares a capability of the processes of a region. @param lacking is given if a call is wrong without it */
export const withinRegion = <const Name extends string>(name: Name, lacking?: string): Capability<Name> => ({
  name,
  version: undefined,
  lacking,
})

export interface CallField<Form extends WireForm | CallFields = WireForm | CallFields, Name extends string = string> {
  /**
   * - `option`: an app sets it.
   * - `context`: a member of `SentContext`, under the same name.
   * - `protocol`: the client and the server use it among themselves, and the call does not see it.
   */
  readonly role: 'option' | 'context' | 'protocol'
  /** The encoding or, for a group, its fields. */
  readonly form: Form
  /** Undefined if the field is as old as its call. */
  readonly since: Capability<Name> | undefined
  /** The values that came later than the field. An older server is never sent such a call. */
  readonly laterValues?: { readonly values: readonly unknown[]; readonly since: Capability<Name> }
  /** Validates a value. A part of the context has a rule if it can arrive as JSON. */
  readonly takes?: OptionRule['takes']
}

/** The fields of a call. Their order is that of the binary protocol, so a new one is added at the end. */
export interface CallFields {
  readonly [name: string]: CallField
}

/** A declared option of a call, together with its form on the wire. */
export type SentOption<
  Form extends WireForm | CallFields = WireForm | CallFields,
  Name extends string = string,
> = Option & CallField<Form, Name> & { readonly role: 'option' }

/**
 * Declares an option of a call.
 * @example sent('flag', option(FLAG_RULE, false, 'Only correct the login'), refusedBefore(11, 'storedLogins', '…'))
 */
export const sent = <const Form extends WireForm | CallFields, Name extends string = never>(
  form: Form,
  option: Option,
  since?: Capability<Name>,
): SentOption<Form, NoInfer<Name>> => ({ ...option, role: 'option', form, since })

/** Declares an option that is a group of options. @param otherwise says what happens if it is omitted */
export const sentGroup = <Members extends { readonly [name: string]: SentOption }, Name extends string = never>(
  members: Members,
  about: string,
  otherwise: string,
  since?: Capability<Name>,
): SentOption<Members, NoInfer<Name>> => sent(members, optionalGroup(members, about, otherwise), since)

/**
 * Declares a part of the context that any client may send.
 * @param rule validates the value when it arrives as JSON
 */
export const sentContext = <const Form extends WireForm, Name extends string>(
  form: Form,
  rule: OptionRule,
  since: Capability<Name>,
): CallField<Form, NoInfer<Name>> => ({ ...rule, role: 'context', form, since })

/** Declares a part of the context that only the binary protocol carries, mostly between the processes of a region. */
export const regionContext = <const Form extends WireForm, Name extends string>(
  form: Form,
  since: Capability<Name>,
): CallField<Form, NoInfer<Name>> => ({ role: 'context', form, since })

/** Declares a field that is neither an option nor a part of the context. */
export const protocolField = <const Form extends WireForm, Name extends string = never>(
  form: Form,
  since?: Capability<Name>,
): CallField<Form, NoInfer<Name>> => ({ role: 'protocol', form, since })
