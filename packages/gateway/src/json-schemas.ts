/** The JSON Schemas of the values in calls over HTTP: arguments, options, results and errors. `openapi.ts` uses them. */
import type { CallDeclaration, Option, OptionRule, OptionTable, Parameter } from '@sojourn/core/internal'

export type Schema = { readonly [keyword: string]: unknown }
type Properties = { readonly [name: string]: Schema }

export const schemaRef = (name: string): Schema => ({ $ref: `#/components/schemas/${name}` })

export const objectSchema = (required: Properties, optional: Properties = {}): Schema => ({
  type: 'object',
  properties: { ...required, ...optional },
  ...(Object.keys(required).length > 0 && { required: Object.keys(required) }),
})

/** Without the format, generated clients take 32 bits. */
export const INT64: Schema = { type: 'integer', format: 'int64' }

export const text = (description: string): Schema => ({ type: 'string', description })
export const integer = (description: string): Schema => ({ ...INT64, description })
export const flag = (description: string): Schema => ({ type: 'boolean', description })
export const texts = (description: string): Schema => ({ type: 'array', items: { type: 'string' }, description })
const time = (event: string): Schema => integer(`${event}, in milliseconds since the epoch`)
const data = (description: string): Schema => ({ ...schemaRef('Data'), description })

const ID = text("The secret that opens the session. It is a part of the app's cookie, not the whole value")
const HANDLE = { ...text("The session's public name"), pattern: '^[0-9a-f]{32}$' }

const TEXT_OR_INTEGER = [{ type: 'string' }, INT64]

export const PARAMETER_SCHEMAS: { readonly [name in Parameter]?: Schema } = {
  id: ID,
  handle: HANDLE,
  subject: { anyOf: TEXT_OR_INTEGER, description: 'The id of a user' },
  data: data('The data of the new session'),
  patch: data('A JSON merge patch (RFC 7396): `null` deletes a field'),
  next: data('The new data'),
  path: text('The JSON pointer of a counter, such as `/views`'),
  by: integer('The amount to add. Default: 1'),
}

/**
 * Returns the schema of the values that a rule takes, and of `null`, which means that the option is not given. The
 * server takes `null` for an object, too, but a generated Python client cannot send a nullable object.
 */
const ruleSchema = ({ inside, kind, words, type }: OptionRule): Schema => {
  if (inside) return optionsSchema(inside)
  if (kind === 'level') return { anyOf: [{ type: 'string', enum: words }, INT64, { type: 'null' }] }
  if (kind === 'list') return { type: ['array', 'null'], items: { type: 'string' } }
  if (kind === 'duration') return { type: ['string', 'number', 'null'] }
  if (kind === 'integer') return { type: ['integer', 'null'], format: 'int64' }
  if (kind === 'boolean') return { type: ['boolean', 'null'] }
  if (words) return { type: ['string', 'null'], enum: [...words, null] }
  if (type === 'object') return { type: 'object', additionalProperties: true }
  return type === 'string | number' ? { anyOf: [...TEXT_OR_INTEGER, { type: 'null' }] } : { type: ['string', 'null'] }
}

const optionSchema = (option: Option): Schema => {
  const { about, allowed, fallback, otherwise } = option
  const byDefault = fallback === undefined ? otherwise : JSON.stringify(fallback)
  const description = `${about}. Give ${allowed}${byDefault === undefined ? '' : `. Default: ${byDefault}`}`
  return { ...ruleSchema(option), description }
}

export const optionsSchema = ({ rules, required }: OptionTable): Schema => ({
  type: 'object',
  properties: Object.fromEntries([...rules].map(([name, rule]) => [name, optionSchema(rule as Option)])),
  ...(required.length > 0 && { required }),
  additionalProperties: false,
})

/** Returns the schema of a call's result on the route of that call. */
export const resultSchema = ({ returns, parameters }: CallDeclaration): Schema => {
  if (returns === 'boolean') return { type: 'boolean' }
  if (returns === 'number') return INT64
  if (returns === 'receipt') return schemaRef('Receipt')
  if (returns !== 'list') return schemaRef('Session')
  return { type: 'array', items: schemaRef(parameters.includes('subject') ? 'SubjectSession' : 'StoredSession') }
}

const LIFE = { createdAt: time('When the session was created'), expiresAt: time('When it expires unless renewed') }
const USED_LIFE = { ...LIFE, lastUsedAt: time('The last recorded use') }
const LOGIN = { device: text('The device of the login'), auth: schemaRef('Authentication') }
const SESSION_DETAILS = {
  ...LOGIN,
  subject: text('The user who logged in'),
  written: text('The position of the last write, for the option `after`'),
}

const errorSchema = (session: string): Schema =>
  objectSchema(
    { code: text('Such as `SESSION_NOT_FOUND`. The manual lists all codes'), message: text('The cause, for people') },
    {
      mayHaveApplied: flag('True if the write may have been applied, so that a new call could apply it twice'),
      option: text('The option or argument that is invalid'),
      path: text('The JSON pointer of the value that is invalid or too large'),
      limit: { type: 'number', description: 'The limit that was reached' },
      state: text('`SESSION_EXISTS`: `live`, `ended` or `expired`'),
      reason: text('`STORE_FAILED`: `unanswered` or `full`'),
      need: integer('`QUORUM_UNMET`: the number of regions that the level requires'),
      got: integer('`QUORUM_UNMET`: the number of regions that answered'),
      regions: texts('`QUORUM_UNMET`: the regions that answered'),
      session: { ...schemaRef(session), description: '`QUORUM_UNMET` of a write: the session in this region' },
    },
  )

/** The named schemas of results and errors. */
export const VALUE_SCHEMAS: Properties = {
  Data: {
    type: 'object',
    additionalProperties: true,
    description:
      'A date is `{"$date": milliseconds}`, and bytes are `{"$bytes": "Base64"}`. A key that begins with `$` gets a second `$`. Send an integer beyond 2^53 as a string',
  },
  Authentication: objectSchema(
    { time: time('When the user authenticated') },
    { acr: text('The authentication context class (OpenID Connect)'), amr: texts('The methods (RFC 8176)') },
  ),
  Session: objectSchema(
    { id: ID, handle: HANDLE, data: schemaRef('Data'), ...USED_LIFE },
    { ...SESSION_DETAILS, livesForMs: integer("Milliseconds until `expiresAt`, by the server's clock") },
  ),
  BatchSession: objectSchema(
    { data: schemaRef('Data'), ...USED_LIFE },
    {
      id: { ...ID, description: 'Only if the id is new' },
      ...SESSION_DETAILS,
      idleTimeoutMs: integer("The session's idle timeout"),
      opensUntil: time('When a rotated id stops working'),
      sid: text("The hash of the identity provider's session id"),
      firstHandle: HANDLE,
      objects: texts("The identities of the data's objects, for Sojourn's own client"),
    },
  ),
  SubjectSession: objectSchema(
    { handle: HANDLE, ...USED_LIFE },
    {
      ...LOGIN,
      loggedInAt: time('When the user logged in'),
      region: text('The region of the login'),
      firstHandle: { ...HANDLE, description: 'After a step-up: the handle with which this device logged in' },
    },
  ),
  StoredSession: objectSchema({ handle: HANDLE, data: schemaRef('Data'), ...LIFE }),
  Receipt: objectSchema({
    ended: integer('The live sessions in this region that were ended'),
    regions: {
      type: 'object',
      additionalProperties: { type: 'string', enum: ['held', 'pending'] },
      description: 'Which regions have stored the end, and which will receive it later',
    },
  }),
  CallError: errorSchema('Session'),
  BatchError: errorSchema('BatchSession'),
  Failure: objectSchema({ error: schemaRef('CallError') }),
}
