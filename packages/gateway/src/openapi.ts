/**
 * Generates the OpenAPI 3.1 description of the calls over HTTP from the table of calls, so a new call or option appears
 * in it by itself. A server serves it, and the package has it as a file.
 */
import { CALLS, type CallDeclaration, VERSION } from '@sojourn/core/internal'
import { CALLS_PATH, PUBLIC_CALLS } from '@sojourn/wire'
import {
  flag,
  INT64,
  integer,
  objectSchema,
  optionsSchema,
  PARAMETER_SCHEMAS,
  resultSchema,
  type Schema,
  schemaRef,
  text,
  texts,
  VALUE_SCHEMAS,
} from './json-schemas.js'
import { keepsAnswer } from './named-request.js'
import { OPTIONAL_PARAMETERS } from './single-call.js'

export const OPENAPI_PATH = '/openapi.json'

const content = (schema: Schema, type = 'application/json') => ({ [type]: { schema } })

const FAILURE = { $ref: '#/components/responses/Failure' }
const IDEMPOTENCY_KEY = { $ref: '#/components/parameters/IdempotencyKey' }

/** Returns the name of a schema that belongs to one call, such as `CreateRequest`. Generated clients use it for a type. */
const schemaName = ({ name }: CallDeclaration, suffix: string): string =>
  name[0]!.toUpperCase() + name.slice(1) + suffix

const hasOptions = ({ options }: CallDeclaration): boolean => options.rules.size > 0

/** Returns the schema of a call's arguments and options. @param more further fields, which are required */
const argumentsSchema = (call: CallDeclaration, more: { readonly [name: string]: Schema } = {}): Schema => {
  const required = { ...more }
  const optional: typeof required = {}
  for (const name of call.parameters) {
    const fields = OPTIONAL_PARAMETERS.includes(name) ? optional : required
    fields[name] = PARAMETER_SCHEMAS[name]!
  }
  if (hasOptions(call)) {
    const fields = call.options.required.length > 0 ? required : optional
    fields.options = schemaRef(schemaName(call, 'Options'))
  }
  return { ...objectSchema(required, optional), additionalProperties: false }
}

const schemasOfCall = (call: CallDeclaration): [string, Schema][] => {
  const schemas: [string, Schema][] = [
    [schemaName(call, 'Request'), argumentsSchema(call)],
    [schemaName(call, 'Call'), argumentsSchema(call, { call: { type: 'string', enum: [call.name] } })],
  ]
  if (hasOptions(call)) schemas.push([schemaName(call, 'Options'), optionsSchema(call.options)])
  return schemas
}

const operationOf = (call: CallDeclaration) => ({
  operationId: call.name,
  summary: `${call.name}(${call.parameters.join(', ')})`,
  description: `Makes the call \`${call.name}\` of the session API. The token needs the scope \`${call.scope}\`.`,
  ...(keepsAnswer(call) && { parameters: [IDEMPOTENCY_KEY] }),
  requestBody: { required: call.parameters.length > 0, content: content(schemaRef(schemaName(call, 'Request'))) },
  responses: { 200: { description: 'The result', content: content(resultSchema(call)) }, default: FAILURE },
})

const batchSchemas = (calls: readonly CallDeclaration[]) => ({
  Batch: objectSchema(
    { calls: { type: 'array', items: { oneOf: calls.map((call) => schemaRef(schemaName(call, 'Call'))) } } },
    {
      name: { ...text('A random name, which makes the batch safe to repeat'), minLength: 22, maxLength: 64 },
      server: text('The only server that may answer, from an earlier answer. Others answer 421'),
      ageMs: integer('In a repeated request: the milliseconds since it was first sent'),
    },
  ),
  ServerLine: objectSchema(
    {
      server: text('Random for each start of the server'),
      region: text("The server's region"),
      now: integer("The server's clock, in milliseconds since the epoch"),
      maxBytes: integer('The longest body of a request'),
      idleTimeoutMs: integer('The default idle timeout'),
      maxLifetimeMs: integer('The default lifetime of a session'),
    },
    {
      hasDefaultIdleTimeout: flag('Set unless the server has the setting `session.idleTimeout`'),
      hasDefaultLifetime: flag('Set unless the server has the setting `session.maxLifetime`'),
      atomic: texts('The JSON pointers of objects that are written as a whole'),
      subjectUse: flag("For Sojourn's own client"),
      version: integer('The latest version of the client protocol that the server speaks'),
      isImpaired: flag('True while the server is unready, or cannot meet its default levels'),
    },
  ),
  AnswerLine: objectSchema(
    { call: integer('The index of the call in the request') },
    {
      result: {
        description: 'The result. It is `null` if there is no session, and at the end of a list',
        anyOf: [schemaRef('BatchSession'), schemaRef('Receipt'), INT64, { type: ['boolean', 'null'] }],
      },
      error: schemaRef('BatchError'),
      item: { description: 'One entry of a list', anyOf: [schemaRef('SubjectSession'), schemaRef('StoredSession')] },
    },
  ),
})

const batchOperation = () => ({
  operationId: 'batch',
  summary: 'Make several calls',
  parameters: [IDEMPOTENCY_KEY],
  requestBody: { required: true, content: content(schemaRef('Batch')) },
  responses: {
    200: {
      description:
        'Lines of JSON: a `ServerLine`, and then `AnswerLine`s. The status is 200 even if calls fail, so check each line',
      // Generated clients parse a body as one value, so they get a text. Some skip a media type that they do not know.
      content: { ...content({ type: 'string' }, 'application/x-ndjson'), ...content({ type: 'string' }, 'text/plain') },
    },
    default: FAILURE,
  },
})

const descriptionOperation = () => ({
  operationId: 'describe',
  summary: 'Get this description',
  responses: { 200: { description: 'OpenAPI 3.1', content: content({ type: 'object' }) }, default: FAILURE },
})

/**
 * Returns the OpenAPI description of the calls over HTTP.
 * @example writeFileSync('openapi.json', JSON.stringify(describeHttpApi()))
 */
export const describeHttpApi = (): object => {
  const calls = PUBLIC_CALLS.map((name) => CALLS[name])
  return {
    openapi: '3.1.0',
    info: {
      title: 'Sojourn',
      version: VERSION,
      description: "The session API on a server's client port. Bodies are UTF-8, and times are milliseconds.",
      license: { name: 'MIT', identifier: 'MIT' },
    },
    security: [{ token: [] }],
    paths: {
      ...Object.fromEntries(calls.map((call) => [`${CALLS_PATH}/${call.name}`, { post: operationOf(call) }])),
      [CALLS_PATH]: { post: batchOperation() },
      [OPENAPI_PATH]: { get: descriptionOperation() },
    },
    components: {
      securitySchemes: { token: { type: 'http', scheme: 'bearer' } },
      parameters: {
        IdempotencyKey: {
          name: 'Idempotency-Key',
          in: 'header',
          description:
            "A new random text, such as a UUID. A repeat at the same server gets the first request's answer, except for `create` without an `id`",
          schema: { type: 'string' },
        },
      },
      responses: { Failure: { description: 'An error, with its status', content: content(schemaRef('Failure')) } },
      schemas: { ...VALUE_SCHEMAS, ...Object.fromEntries(calls.flatMap(schemasOfCall)), ...batchSchemas(calls) },
    },
  }
}
