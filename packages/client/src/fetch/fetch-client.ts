/** Creates the client over `fetch`, for both entry points. */
import { withTraces } from '@sojourn/core/edge'
import { Client } from '../client.js'
import type { FetchOptions } from '../options.generated.js'
import { FetchTransport } from './fetch-transport.js'
import { resolveFetchOptions } from './options.js'

/** @throws INVALID_OPTION */
export const fetchClient = (options: FetchOptions): Client => {
  const settings = resolveFetchOptions(options)
  return withTraces(new Client(settings.timeoutMs, new FetchTransport(settings)))
}
