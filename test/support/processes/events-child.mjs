// A process of a region with a webhook sink, or the webhook's receiver. Each prints what it has acknowledged before
// anything else happens, so that the test that kills it knows.
import { writeSync } from 'node:fs'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'

const say = (...words) => writeSync(1, `${words.join(' ')}\n`)
process.on('disconnect', () => process.exit())

const receive = () => {
  const server = createServer(async (request, response) => {
    const event = await json(request).catch(() => undefined)
    if (event) say('event', event.type.split('.').at(-1), event.subject, event.id)
    response.writeHead(event ? 204 : 503).end()
  })
  server.listen(0, '127.0.0.1', () => say('port', server.address().port))
}

const emit = async ({ url, ...options }) => {
  const [{ openRegion }, { webhookSink }] = await Promise.all([import('@sojourn/region'), import('@sojourn/events')])
  const sink = webhookSink({ url, allowPrivate: true, secret: `whsec_${'A'.repeat(32)}` })
  const region = await openRegion({
    ...options,
    events: { sinks: [sink], takeoverAfter: '1s', maxRetryDelay: '200ms' },
  })
  say('port', region.address.port)
  let isRunning = true
  process.on('message', () => {
    isRunning = false
  })
  const live = async () => {
    const { id, handle } = await region.create({})
    say('made', 'created', handle)
    await region.update(id, { n: 1 })
    say('made', 'updated', handle)
    const user = await region.elevate(id, { subject: 'ada' })
    say('made', 'elevated', handle)
    if (await region.end(user.id)) say('made', 'ended', handle)
  }
  // A call fails if the process that runs its shard is killed.
  for (; isRunning; await pause(300)) await live().catch(() => {})
}

if (process.argv[2] === undefined) receive()
else await emit(JSON.parse(process.argv[2]))
