/** The subscriber of docs/operations/monitoring.md, with the SDK of OpenTelemetry. */
import { expect, it } from 'vitest'
import { runSnippet, snippetsOfPage } from '#support/pages/snippets.js'

/** Two instances of which one runs the shard. Each request has a span, as it has with the SDK's HTTP instrumentation. */
const APP = `
import { trace } from '@opentelemetry/api'
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import express from 'express'
import { openRegion } from 'sojourn'
import { session } from 'sojourn/express'
import './traces.mjs'

const exporter = new InMemorySpanExporter()
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
provider.register()

const open = () => openRegion({ region: 'eu', location: './data', shards: 1 })
const [owner, other] = [await open(), await open()]
const app = express().use((req, res, next) =>
  trace.getTracer('app').startActiveSpan(req.url, (span) => {
    res.once('finish', () => span.end())
    next()
  }),
)
for (const [name, sessions] of Object.entries({ owner, other })) {
  app.use('/' + name, session({ sessions, lock: (req) => req.url.includes('locked') }))
  app.get('/' + name + '/fail', (req, res) => sessions.update('unknown', {}).catch(() => res.end()))
  app.get('/' + name + '/:step', (req, res) => res.json((req.session.url = req.url)))
}
app.get('/spans', async (_req, res) => {
  await provider.forceFlush()
  const spans = exporter.getFinishedSpans()
  const parentOf = (span) => spans.find((each) => each.spanContext().spanId === span.parentSpanContext?.spanId)
  const own = spans.filter(({ name }) => name.startsWith('sojourn'))
  res.json(own.map((span) => ({ parent: parentOf(span)?.name, name: span.name, error: span.status.message })))
})
app.listen(3000, '127.0.0.1')
`

it('[README-1] each OpenTelemetry span of a session call has its own request as parent, even among concurrent requests', async () => {
  const subscriber = snippetsOfPage('docs/operations/monitoring.md').find(({ mark }) => mark === 'file: traces.mjs')
  await using app = await runSnippet({ code: APP }, { files: { 'traces.mjs': subscriber!.code } })
  const url = `http://127.0.0.1:${await app.port(3000)}`
  const expected: Record<string, string[]> = {}
  const get = (path: string, calls: string[], cookie = '') => {
    expected[path] = calls.map((call) => `sojourn ${call}`)
    return fetch(url + path, { headers: { cookie } })
  }
  const browse = async (instance: string, user: number) => {
    const first = await get(`/${instance}/first-${user}`, ['create'])
    const [cookie] = first.headers.getSetCookie()[0]!.split(';')
    await get(`/${instance}/second-${user}`, ['get', 'replace'], cookie)
    const locked = ['get', 'lock', 'get', 'replace']
    await Promise.all(['a', 'b'].map((tab) => get(`/${instance}/locked-${user}${tab}`, locked, cookie)))
  }
  await Promise.all(['owner', 'other'].flatMap((instance) => [1, 2, 3].map((user) => browse(instance, user))))
  await get('/other/fail', ['update SESSION_NOT_FOUND'])

  const spans = (await (await fetch(`${url}/spans`)).json()) as { parent: string; name: string; error?: string }[]
  const actual: Record<string, string[]> = {}
  for (const { parent, name, error } of spans) {
    actual[parent] ??= []
    // Timing decides if a request renews its session.
    if (name !== 'sojourn touch') actual[parent].push(error ? `${name} ${error}` : name)
  }
  expect(actual).toEqual(expected)
})

/** Loads Sojourn during a request, as Next.js does. A session then expires in the background. */
const LAZY_APP = `
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { trace } from '@opentelemetry/api'
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node'

new NodeTracerProvider().register()
const activeSpan = () => trace.getActiveSpan()?.name ?? null
const handle = async (res) => {
  const { openRegion } = createRequire(import.meta.url)('sojourn')
  const sessions = await openRegion({ region: 'eu', location: './data', session: { idleTimeout: '1s' } })
  const expired = new Promise((resolve) => sessions.on('expired', () => resolve(activeSpan())))
  await sessions.create({})
  res.end(JSON.stringify({ background: await expired, handler: activeSpan() }))
}
createServer((_req, res) => trace.getTracer('app').startActiveSpan('request', () => handle(res))).listen(3000, '127.0.0.1')
`

it('background work is not part of the trace of the request that has loaded Sojourn', async () => {
  await using app = await runSnippet({ code: LAZY_APP })
  const response = await fetch(`http://127.0.0.1:${await app.port(3000)}`)
  expect(await response.json()).toEqual({ background: null, handler: 'request' })
})
