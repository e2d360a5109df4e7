/** Runs an app as a function on AWS Lambda. A local server stands in for API Gateway, and calls it with events. */
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { connect } from '@sojourn/client'
import type { AnyData, SessionApi } from '@sojourn/core'
import { listenForClients } from '@sojourn/gateway'
import type { Replica } from '@sojourn/replica'
import { ANYBODY } from '../regions/entry-point.js'
import { serving } from './answers.js'
import type { StartApp } from './contract.js'

export type LambdaHandler = (event: AnyData, context: AnyData) => AnyData

/** Serves a handler with version 2.0 of API Gateway's events. */
export const serveLambda = (handler: LambdaHandler): ReturnType<StartApp> => {
  const gateway = createServer(async (request, response) => {
    const { cookie, ...headers } = request.headers
    const { pathname: path, search, searchParams } = new URL(request.url!, 'http://localhost')
    const event = {
      version: '2.0',
      rawPath: path,
      rawQueryString: search.slice(1),
      queryStringParameters: Object.fromEntries(searchParams),
      headers,
      cookies: cookie?.split('; '),
      body: await text(request),
      requestContext: { domainName: headers.host, http: { method: request.method, path, sourceIp: '127.0.0.1' } },
    }
    const result = await handler(event, {})
    const { 'content-length': _length, 'transfer-encoding': _encoding, ...resultHeaders } = result.headers
    response.writeHead(result.statusCode, { ...resultHeaders, 'set-cookie': result.cookies ?? [] })
    response.end(Buffer.from(result.body, result.isBase64Encoded ? 'base64' : 'utf8'))
  })
  return serving(gateway.listen(0, '127.0.0.1'))
}

/** A function has no lasting disk, so it gets a client of the test's region. */
export const onLambda =
  (createHandler: (sessions: SessionApi) => LambdaHandler): StartApp =>
  async (sessions) => {
    const listener = await listenForClients({ replica: sessions as Replica, tokens: ANYBODY, listen: { port: 0 } })
    const client = await connect({ url: `http://127.0.0.1:${listener.address.port}`, timeout: '60s' })
    const { url, stop } = await serveLambda(createHandler(client))
    return { url, stop: () => Promise.all([stop(), client.close(), listener.close()]) }
  }
