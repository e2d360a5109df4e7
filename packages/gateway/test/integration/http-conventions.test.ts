/** The bodies, headers and connections with which the HTTP clients of other languages call a server. */
import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { afterEach, describe, expect, it } from 'vitest'
import { AS_READER, linesOf, ROUTES, requestOf, serveHttp, startRequest } from '#support/regions/http-calls.js'
import { Gate, Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

const errorWith = (code: string, text: string) => ({ code, message: expect.stringContaining(text) })

describe.each(ROUTES)('the body of POST %s', (route) => {
  it('an integer that would come back with other digits is refused, wherever it is', async () => {
    const { call, replica } = await serveHttp(opened)
    for (const fields of [
      '{"data": {"user": 1234567890123456789}}',
      '{"data": {"user":9007199254740993}}',
      '{"data": {"path": "C:\\\\", "users": [1,-9007199254740993]}}',
      '{"data": {"user": 1000000000000000000000}}',
      '{"data": {}, "options": {"subject": 1234567890123456789}}',
    ])
      expect(await call(route, 'create', fields), fields).toMatchObject({
        status: route === '/calls' ? 200 : 400,
        error: errorWith('INVALID_DATA', 'send it as a string'),
      })
    expect(await replica.count()).toBe(0)
  })

  it('every number that JavaScript writes passes, and so do long fractions and digits in strings', async () => {
    const { call } = await serveHttp(opened)
    const doubles = await fc.sample(fc.double({ noNaN: true, noDefaultInfinity: true }), { numRuns: 500 })
    const integers = (await fc.sample(fc.bigInt(-(2n ** 72n), 2n ** 72n), { numRuns: 500 })).map(Number)
    const texts = ['9007199254740993', 'say "9007199254740993"', '\\', '\\" 9007199254740993']
    const json = JSON.stringify({ doubles, integers, texts, '9007199254740993': 2 ** 53 })
    expect((await call(route, 'create', `{"data":${json}}`)).result.data).toEqual(JSON.parse(json))
    const floats = '{"a": 0.12345678901234567891, "b": 12345678901234567891.5, "c": 12345678901234567891e-3}'
    expect((await call(route, 'create', `{"data":${floats}}`)).result.data).toEqual(JSON.parse(floats))
  })

  it.each([
    ['is Latin-1', (body: string) => Buffer.from(body, 'latin1')],
    ['is UTF-16', (body: string) => Buffer.from(`\uFEFF${body}`, 'utf16le')],
    ['is UTF-16', (body: string) => Buffer.from(body, 'utf16le').swap16()],
    ['is compressed with gzip', (body: string) => gzipSync(body)],
  ])('a body that %s is refused with the remedy', async (_, encode) => {
    const { call } = await serveHttp(opened)
    expect(await call(route, 'endSubject', { subject: 'josé' }, { encode })).toMatchObject({
      status: 400,
      error: errorWith('FRAME_INVALID', 'Send it as UTF-8, without compression'),
    })
  })

  it('a byte order mark is skipped, and all other text is kept', async () => {
    const { call } = await serveHttp(opened)
    const data = { city: 'Zürich', marks: '\uFEFF\uFFFD😀' }
    const encode = (body: string) => Buffer.from(`\uFEFF${body}`)
    expect((await call(route, 'create', { data }, { encode })).result.data).toEqual(data)
  })

  it('null means that an option is not given, and keeps its meaning in data', async () => {
    const { call } = await serveHttp(opened)
    const options = { subject: 'ada', id: null, write: null, auth: { time: null, amr: ['pwd'] } }
    const { result: session } = await call(route, 'create', { data: { a: null, b: 1 }, options })
    expect(session).toMatchObject({ subject: 'ada', data: { a: null }, auth: { amr: ['pwd'] } })
    const { id } = session
    expect((await call(route, 'update', { id, patch: { b: null }, options: null })).result.data).toEqual({ a: null })
    expect((await call(route, 'replace', { id, next: {}, options: { base: null } })).result.data).toEqual({})
    expect((await call(route, 'count', { options: null })).result).toBe(1)
    const { error } = await call(route, 'elevate', { id, options: { subject: null } })
    expect(error).toMatchObject(errorWith('INVALID_OPTION', 'subject is not set'))
  })

  it('$bytes takes every usual form of Base64, and nothing else', async () => {
    const { call } = await serveHttp(opened)
    const create = ($bytes: string) => call(route, 'create', { data: { key: { $bytes } } })
    for (const text of ['+/8=', '+/8', '-_8', '+/\r\n8=\n'])
      expect((await create(text)).result.data, text).toEqual({ key: { $bytes: '+/8=' } })
    for (const text of ['not base64!', 'A', 'AQ==AQ==', "b'AQ=='", 'AQ===', 'AQé'])
      expect((await create(text)).error, text).toMatchObject(errorWith('INVALID_DATA', 'not Base64'))
  })

  it('the scope is checked before the data is looked at', async () => {
    const { call } = await serveHttp(opened)
    const fields = route === '/calls' ? { data: { $invalid: 1 } } : 'no JSON'
    expect((await call(route, 'create', fields, { headers: AS_READER })).error.code).toBe('SCOPE_REFUSED')
  })
})

it('in a batch, an integer that would be rounded fails only its own call', async () => {
  const { send, replica } = await serveHttp(opened)
  const { id } = await replica.create({})
  const calls = [
    '{"call":"create","data":{"list":[[1,2],{"a":3}],"text":"\\"]},{["}}',
    '{"call":"create","data":{"times":[1,1799051721123456789,1799051721123456789]}}',
    `{"call":"end","id":"${id}"}`,
    '{"call":"create","data":{"time":1799051721123456789}}',
  ]
  const { text } = await send({ path: '/calls' }, `{"version":1,"calls":[${calls}]}`)
  const [, ...answers] = linesOf(text)
  const codes = answers.sort((a, b) => a.call - b.call).map(({ error }) => error?.code)
  expect(codes).toEqual([undefined, 'INVALID_DATA', undefined, 'INVALID_DATA'])
  expect([await replica.get(id), await replica.count()]).toEqual([undefined, 1])
})

it('the calls of a batch count as whole bytes, so that their budget returns to zero', async () => {
  const gate = new Gate()
  const { send, listener } = await serveHttp(opened, { around: gate.around })
  gate.shut()
  const calls = Array.from({ length: 7 }, () => ({ call: 'create', data: {} }))
  const bodies = [1, 2, 3, 4, 5].map((spaces) => JSON.stringify({ calls }) + ' '.repeat(spaces))
  const answers = bodies.map((body) => send({ path: '/calls' }, body))
  await until(() => gate.held === calls.length * bodies.length, 'the writes')
  const during = listener.status().kept.requests
  gate.open()
  await Promise.all(answers)
  expect([during % 1, listener.status().kept.requests]).toEqual([0, 0])
})

describe.each(ROUTES)('the connections of POST %s', (route) => {
  const { path, body } = requestOf(route, 'create', { data: {} })

  it('an offer of HTTP/2 is ignored, with and without a length of the body', async () => {
    const { call } = await serveHttp(opened)
    const offer = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABk' }
    for (const headers of [offer, { ...offer, 'transfer-encoding': 'chunked' }])
      expect((await call(route, 'create', { data: { a: 1 } }, { headers })).result.data).toEqual({ a: 1 })
  })

  it('a wrong method gets 405 with the right one, and a wrong token gets a challenge', async () => {
    const { send } = await serveHttp(opened)
    for (const method of ['GET', 'PUT', 'DELETE'])
      expect(await send({ method, path })).toMatchObject({ status: 405, headers: { allow: 'POST' } })
    expect(await send({ path, headers: { authorization: 'Bearer another-token' } }, body)).toMatchObject({
      status: 401,
      headers: { 'www-authenticate': 'Bearer realm="sojourn"' },
    })
  })

  it('bodies without a length count with the bytes that have arrived', async () => {
    const { port, listener, replica } = await serveHttp(opened)
    const requests = Array.from({ length: 12 }, () => startRequest(port, { path }))
    for (const { outgoing } of requests) outgoing.write(body.slice(0, 5))
    await until(() => listener.status().totals.accepted === 12, 'the headers')
    expect(listener.status().kept.frames).toBeLessThanOrEqual(12 * 5)
    for (const { outgoing } of requests) outgoing.end(body.slice(5))
    await Promise.all(requests.map(({ answer }) => answer))
    expect(await replica.count()).toBe(12)
  })

  it('if incomplete bodies exceed their budget, the request with the most bytes is closed', async () => {
    const { port, listener } = await serveHttp(opened, { limits: { maxFrameBytesInAll: 2_000 } })
    const small = startRequest(port, { path })
    const large = startRequest(port, { path })
    small.outgoing.write(' '.repeat(100))
    large.outgoing.write(' '.repeat(900))
    await until(() => listener.status().kept.frames === 1_000, "the token's half to be full")
    small.outgoing.write(' ')
    await expect(large.answer).rejects.toThrow()
    small.outgoing.end(body)
    expect((await small.answer).status).toBe(200)
  })
})
