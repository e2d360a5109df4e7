/** Tests the webhook sink: signatures, retries, timeouts, TLS and the guard against private addresses. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { systemClock } from '@sojourn/core'
import { openEndpoint } from '@sojourn/net'
import { sinkFromUrl, type WebhookOptions, webhookSink } from 'sojourn/events'
import { Webhook } from 'standardwebhooks'
import { describe, expect, it, test } from 'vitest'
import { describeSink, sampleEvent } from '#support/contracts/sink-contract.js'
import { CertificateDirectory } from '#support/regions/certificates.js'
import { opened, openReceiver, scratchDirectory, WEBHOOK_SECRET as secret } from '#support/services/sinks.js'
import { isPublicAddress, publicAddresses } from '../../../net/src/public-address.js'

const hook = (url: string, more: Partial<WebhookOptions> = {}) =>
  webhookSink({ url, secret, allowPrivate: true, timeout: '5m', ...more })

const newFixture = async () => {
  const receiver = await openReceiver()
  const answerWith = async (status: number) => Object.assign(receiver, { answer: () => status })
  return {
    sink: hook(receiver.url),
    received: async () => receiver.accepted,
    interrupt: () => answerWith(503).then(() => () => answerWith(204)),
  }
}
describeSink('the webhook', newFixture, { describe, test })

// The first and the third belong to one session.
const [first, other, third] = [sampleEvent(0), sampleEvent(1), sampleEvent(50)]

describe('webhook sink', () => {
  it('the Standard Webhooks library verifies a webhook request with either secret during a rotation', async () => {
    const { url, requests } = await openReceiver()
    const next = `whsec_${'B'.repeat(32)}`
    const secretFile = join(await scratchDirectory(), 'secret')
    await writeFile(secretFile, `${secret}\n${next}\n`)
    const sink = await opened(sinkFromUrl(`${url}/in/?team=a#allowPrivate&timeout=5m&secretFile=${secretFile}`))
    const event = sampleEvent(1, { data: { subject: 'jürgen 🍵' } })
    await sink.send([event])
    const { request, body } = requests[0]!
    expect(request).toMatchObject({ url: '/in/?team=a', headers: { 'webhook-id': event.id } })
    for (const each of [secret, next]) expect(new Webhook(each).verify(body, request.headers as never)).toEqual(event)
    expect(() => new Webhook('C'.repeat(32)).verify(body, request.headers as never)).toThrow(/signature/)
  })

  it.each([302, 400, 401, 404, 429, 500])(
    'after status %i, a webhook sink holds back and resends only the events of the affected session',
    async (status) => {
      const receiver = await openReceiver()
      receiver.answer = ({ id }, response) => {
        response.setHeader('location', `${receiver.url}/moved`)
        return id === first.id ? status : 204
      }
      const sink = await opened(hook(`${receiver.url}/token-in-path`))
      await expect(sink.send([first, other, third])).rejects.toThrow(
        new RegExp(`^SINK_FAILED: the webhook at [\\d.:]+: answered ${status}`),
      )
      receiver.answer = () => 204
      await (await opened(sink)).send([first, other, third])
      expect(receiver.accepted).toEqual([other, first, third])
      expect(receiver.requests).toHaveLength(4)
    },
  )

  it('a webhook sink gives up on an event after status 422 or maxAttempts, even if other batches come in between', async () => {
    const receiver = await openReceiver()
    receiver.answer = ({ id }) => ({ [first.id]: 500, [other.id]: 422 })[id] ?? 204
    const sink = await opened(hook(receiver.url, { maxAttempts: 2 }))
    await expect(sink.send([first, other, third])).rejects.toThrow('500')
    await sink.send([sampleEvent(2)])
    expect(await (await opened(sink)).send([first, other, third])).toEqual([
      { id: first.id, reason: 'answered 500' },
      { id: other.id, reason: 'answered 422' },
    ])
    expect(receiver.accepted).toEqual([sampleEvent(2), third])
    expect(receiver.requests).toHaveLength(5)
  })

  it.each([429, 502, 503, 504])('a webhook sink does not count status %i toward maxAttempts', async (status) => {
    const receiver = await openReceiver()
    receiver.answer = () => status
    const sink = await opened(hook(receiver.url, { maxAttempts: 1 }))
    await expect(sink.send([first])).rejects.toThrow(`${status}`)
    receiver.answer = () => 204
    expect(await sink.send([first])).toEqual([])
    expect(receiver.accepted).toEqual([first])
  })

  it('a webhook sink makes no request until Retry-After has passed', async () => {
    const receiver = await openReceiver()
    receiver.answer = (_, response) => response.setHeader('retry-after', '20') && 429
    let now = 0
    const sink = await opened(hook(receiver.url), { ...systemClock, monotonic: () => now })
    await expect(sink.send([first])).rejects.toThrow('429')
    receiver.answer = () => 204
    now = 19_999
    await expect(sink.send([first])).rejects.toThrow('Retry-After')
    now = 20_000
    await sink.send([first])
    expect(receiver.requests).toHaveLength(2)
  })

  it('a webhook sink times out if the endpoint does not respond', async () => {
    const receiver = await openReceiver()
    receiver.answer = () => undefined
    await expect((await opened(hook(receiver.url, { timeout: 20 }))).send([first])).rejects.toThrow(
      'no answer within 20 ms',
    )
  })

  it('a webhook sink verifies the TLS certificate of the endpoint', async () => {
    await using certificates = await CertificateDirectory.open()
    const { certFile, keyFile, caFile } = await certificates.issue('hook')
    const { url, accepted } = await openReceiver({
      cert: await readFile(certFile, 'utf8'),
      key: await readFile(keyFile, 'utf8'),
    })
    await expect((await opened(hook(url))).send([first])).rejects.toThrow(/certificate/)
    await (await opened(hook(url, { caFile }))).send([other])
    expect(accepted).toEqual([other])
  })
})

describe('private addresses', () => {
  const PUBLIC = { address: '172.32.0.1', family: 4 }
  const LOOPBACK = { address: '127.0.0.1', family: 4 }

  it('the address check tells private IP addresses from public ones', () => {
    const closed = `0.0.0.0 10.1.2.3 100.64.0.1 127.9.9.9 169.254.0.7 172.16.0.0 172.31.255.255 192.168.1.1 224.0.0.1 255.255.255.255
      :: ::1 ::ffff:10.0.0.1 ::ffff:7f00:1 64:ff9b::a00:1 2002:a00:1:: 2001::1 fd00::1 fe80::1%eth0 ff02::1 name`
    expect(closed.split(/\s+/).filter(isPublicAddress)).toEqual([])
    const open = ['172.15.255.255', '172.32.0.0', '100.128.0.0', '223.255.255.255', '2a00::1']
    expect(open.filter(isPublicAddress)).toEqual(open)
  })

  it('a host name is refused if it resolves to both public and private addresses', async () => {
    expect(await publicAddresses('hook.test', async () => [PUBLIC])).toEqual([PUBLIC])
    await expect(publicAddresses('hook.test', async () => [PUBLIC, LOOPBACK])).rejects.toThrow(
      '127.0.0.1 is not a public',
    )
  })

  it.each(['127.0.0.1', 'localhost', '2130706433', '[::ffff:127.0.0.1]'])(
    'a webhook sink by default refuses a private address that is written as %s',
    async (host) => {
      const { url } = await openReceiver()
      await expect(opened(webhookSink({ url: url.replace('127.0.0.1', host), secret }))).rejects.toThrow(
        'Set allowPrivate',
      )
    },
  )

  it('a webhook sink refuses a host name that resolves to a private address only after the sink has opened', async () => {
    const receiver = await openReceiver()
    const url = new URL(receiver.url.replace('127.0.0.1', 'hook.test'))
    const options = { clock: systemClock, timeoutMs: 300_000, resolve: async () => [address] }
    // Opening only resolves the name. Every connection is to the receiver.
    let address = PUBLIC
    const guarded = await openEndpoint(url, { ...options, allowPrivate: false })
    address = LOOPBACK
    await expect(guarded.post({}, '1')).rejects.toThrow('not a public address')
    await (await openEndpoint(url, { ...options, allowPrivate: true })).post({}, '2')
    expect(receiver.accepted).toEqual([2])
  })
})
