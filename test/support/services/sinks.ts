/** Destinations for the tests of sinks. All listen on loopback. */
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { type AddressInfo, connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { text } from 'node:stream/consumers'
import { createServer as createTlsServer } from 'node:tls'
import { type CloudEvent, type EventSink, systemClock } from '@sojourn/core'
import { onTestFinished } from 'vitest'
import { CertificateDirectory } from '../regions/certificates.js'
import { openProxy } from '../regions/proxy.js'

export const WEBHOOK_SECRET = `whsec_${Buffer.from('a secret for the tests of webhooks >>>').toString('base64')}`

/** Opens a sink until the end of the test. */
export const opened = async (sink: EventSink, clock = systemClock): Promise<EventSink> => {
  onTestFinished(() => sink.close())
  await sink.open({ region: 'eu', clock })
  return sink
}

export const scratchDirectory = async (): Promise<string> => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-sinks-'))
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  return directory
}

export const eventsInFile = async (path: string): Promise<CloudEvent[]> =>
  (await readFile(path, 'utf8'))
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line))

/** An endpoint that records requests. Replace `answer` to change its behaviour. */
export const openReceiver = async (tls?: { readonly cert: string; readonly key: string }) => {
  const server = tls ? createSecureServer(tls) : createServer()
  server.keepAliveTimeout = 0
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const receiver = {
    url: `${tls ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests: [] as { readonly request: IncomingMessage; readonly body: string }[],
    accepted: [] as CloudEvent[],
    /** Returns the status, or undefined to stay silent. */
    answer: (_event: CloudEvent, _response: ServerResponse): number | undefined => 204,
  }
  server.on('request', async (request: IncomingMessage, response: ServerResponse) => {
    const body = await text(request).catch(() => undefined)
    if (body === undefined) return
    receiver.requests.push({ request, body })
    const status = receiver.answer(JSON.parse(body), response)
    if (status === 204) receiver.accepted.push(JSON.parse(body))
    if (status !== undefined) response.writeHead(status).end()
  })
  return receiver
}

/** A service's URL through a proxy, which `interrupt` cuts. */
export const proxied = async (url: string) => {
  const { host, hostname, port } = new URL(url)
  const proxy = await openProxy({ host: hostname, port: Number(port) })
  onTestFinished(() => proxy.close())
  const interrupt = async () => {
    proxy.cut()
    return async () => proxy.heal()
  }
  return { url: url.replace(host, new URL(proxy.url).host), interrupt, proxy }
}

/** A service's URL through a proxy that ends TLS. */
export const behindTls = async (url: string) => {
  const certificates = await CertificateDirectory.open()
  onTestFinished(() => certificates[Symbol.asyncDispose]())
  const { certFile, keyFile, caFile } = await certificates.issue('broker')
  const { host, hostname, port } = new URL(url)
  const server = createTlsServer({ cert: await readFile(certFile), key: await readFile(keyFile) }, (socket) =>
    pipeline(socket, connect(Number(port), hostname), socket, () => {}),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { url: url.replace(host, `127.0.0.1:${(server.address() as AddressInfo).port}`), caFile }
}
