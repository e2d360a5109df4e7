/** The OpenAPI description that a server serves, compared with the requests that it takes and the answers that it gives. */
import { CALLS, type CallName, type OptionRule, type Parameter, SojournError } from '@sojourn/core/internal'
import { PUBLIC_CALLS } from '@sojourn/wire'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { AS_READER, linesOf, ROUTES, type Route, requestOf, serveHttp } from '#support/regions/http-calls.js'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => opened.close())

const GET = { method: 'GET', path: '/openapi.json' }

/** The description allows the fields of later versions. Here, a field that it lacks is a fault. */
const closeObjects = (_key: string, value: { properties?: object } | null) =>
  value?.properties ? { ...value, additionalProperties: false } : value

const serve = async () => {
  const served = await serveHttp(opened)
  const description = JSON.parse((await served.send(GET)).text, closeObjects)
  const ajv = new Ajv2020({ strict: false, validateFormats: false }).addSchema(description, 'api')
  /** Returns the faults of a value, by the schema at a path of the description. */
  const faultsOf = (keys: readonly string[], value: unknown) => {
    const validate = ajv.getSchema(`api#/${keys.map((key) => key.replaceAll('/', '~1')).join('/')}`)!
    return validate(value) ? [] : validate.errors
  }
  /** Makes a call, validates its request and its answer, and returns the answer's text. */
  const exchange = async (route: Route, name: string, fields: object) => {
    const { path, body } = requestOf(route, name, fields)
    const { status, headers, text } = await served.send({ path }, body)
    const operation = ['paths', path, 'post']
    const request = [...operation, 'requestBody', 'content', 'application/json', 'schema']
    expect(faultsOf(request, JSON.parse(body)), body).toEqual([])
    const response = status === 200 ? [...operation, 'responses', '200'] : ['components', 'responses', 'Failure']
    const schema = [...response, 'content', headers['content-type']!, 'schema']
    const hasLines = route === '/calls' && status === 200
    expect(faultsOf(schema, hasLines ? text : JSON.parse(text)), `${name}: ${text}`).toEqual([])
    for (const [index, line] of (hasLines ? linesOf(text) : []).entries())
      expect(faultsOf(['components', 'schemas', index === 0 ? 'ServerLine' : 'AnswerLine'], line), text).toEqual([])
    return text
  }
  return { ...served, description, faultsOf, exchange }
}

const LOGIN = { subject: 'ada', device: 'Firefox', auth: { acr: 'gold', amr: ['pwd'], sid: 'a-sid' } }
const DATA = { cart: { tea: 1 }, tags: ['new'], at: { $date: 5 } }

describe('GET /openapi.json', () => {
  it('it needs a token of any scope, and has a path for each public call', async () => {
    const { send, description } = await serve()
    expect(await send({ ...GET, headers: { authorization: '' } })).toMatchObject({ status: 401 })
    expect(await send({ ...GET, headers: AS_READER })).toMatchObject({ status: 200 })
    expect(await send({ ...GET, method: 'POST' })).toMatchObject({ status: 405, headers: { allow: 'GET, HEAD' } })
    expect(description.openapi).toBe('3.1.0')
    const paths = [...PUBLIC_CALLS.map((name) => `/calls/${name}`), '/calls', '/openapi.json']
    expect(Object.keys(description.paths)).toEqual(paths)
  })

  it('it has no nullable object and no integer of 32 bits, on which generated clients fail', async () => {
    const { send } = await serve()
    const faulty: unknown[] = []
    JSON.parse((await send(GET)).text, (_key, schema) => {
      const types = [schema?.type].flat()
      const isNullableObject = types.includes('object') && types.includes('null')
      if (isNullableObject || (types.includes('integer') && schema.format !== 'int64')) faulty.push(schema)
      return schema
    })
    expect(faulty).toEqual([])
  })

  it('the server still takes `null` for an object of options', async () => {
    const { send } = await serve()
    for (const options of [null, { auth: null }])
      expect(await send({ path: '/calls/create' }, JSON.stringify({ data: {}, options }))).toMatchObject({
        status: 200,
      })
  })

  it.each(ROUTES)('it describes the request and the result of every call at %s', async (route) => {
    const { exchange, replica } = await serve()
    for (const name of PUBLIC_CALLS) {
      const { id, handle } = await replica.create({ cart: {} }, LOGIN)
      const values: Partial<Record<Parameter, unknown>> = {
        id,
        handle,
        subject: 'ada',
        data: DATA,
        patch: DATA,
        next: DATA,
        path: '/views',
        by: 2,
      }
      const { parameters, options } = CALLS[name]
      const args = Object.fromEntries(parameters.map((parameter) => [parameter, values[parameter]]))
      const fields = options.rules.has('device') ? { ...args, options: LOGIN } : args
      expect(await exchange(route, name, fields)).not.toContain('"error"')
    }
  })

  it.each(ROUTES)('it describes the errors at %s', async (route) => {
    const { exchange, replica } = await serve()
    const session = await replica.create({ theme: 'dark' }, { id: 'an-id-of-the-app' })
    const { id } = session
    const details = { session, mayHaveApplied: true, need: 2, got: 1, regions: ['eu'] }
    vi.spyOn(replica, 'touch').mockRejectedValue(new SojournError('QUORUM_UNMET', 'too few regions', details))
    const failures: [CallName, object, string][] = [
      ['rotate', { id: 'unknown' }, 'SESSION_NOT_FOUND'],
      ['create', { data: {}, options: { id } }, 'SESSION_EXISTS'],
      ['create', { data: { text: 'x'.repeat(2 ** 21) } }, 'SESSION_TOO_LARGE'],
      ['increment', { id, path: '/theme' }, 'INVALID_DATA'],
      ['get', { id, options: { timeout: 'soon' } }, 'INVALID_OPTION'],
      ['touch', { id }, 'QUORUM_UNMET'],
    ]
    for (const [name, fields, code] of failures) expect(await exchange(route, name, fields)).toContain(code)
  })

  it("each option's schema takes the types of values that its rule takes, and no others", async () => {
    const { faultsOf } = await serve()
    const position = `${'0'.repeat(32)}.1`
    const samples = [true, 2, '30m', 'all', 'logout', position, ['/cart'], ['0f'.repeat(16)], {}]
    const typesOf = (values: readonly unknown[]) =>
      new Set(values.map((value) => (Array.isArray(value) ? 'array' : typeof value)))
    const takes = (rule: OptionRule, value: unknown) => {
      try {
        return rule.takes(value, '', '')
      } catch {
        return false
      }
    }
    for (const name of PUBLIC_CALLS)
      for (const [option, rule] of CALLS[name].options.rules) {
        const schema = [
          'components',
          'schemas',
          `${name[0]!.toUpperCase()}${name.slice(1)}Options`,
          'properties',
          option,
        ]
        const described = samples.filter((value) => faultsOf(schema, value)!.length === 0)
        // The rule of `base` leaves arrays to the check of the data.
        const taken = samples.filter((value) => takes(rule, value) && !(option === 'base' && Array.isArray(value)))
        expect(described, `${name} ${option}`).toEqual(expect.arrayContaining(taken))
        expect(typesOf(described), `${name} ${option}`).toEqual(typesOf(taken))
      }
  })
})
