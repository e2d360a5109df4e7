/** The Prometheus registry of a server, with the metrics of its region, its listeners and the Node.js process. */
import { isSojournError } from '@sojourn/core/internal'
import { exposeMetrics, Instruments, type Meter } from '@sojourn/region/admin'
import type { ClientsStatus } from '@sojourn/wire'
import { collectDefaultMetrics, Registry } from 'prom-client'
import { LISTENERS } from './certificates.js'
import { defineClientMetrics } from './metrics/clients.js'

/** The failures whose counters are exported as 0 from the start, so that alerts see their first increase. */
const IDENTITY_OUTCOMES = ['INVALID_OPTION', 'FRAME_INVALID', 'TOKEN_REFUSED', 'SCOPE_REFUSED', 'OVERLOADED', 'BUG']
const RELOADED_FILES = [...LISTENERS, 'tokens', 'identity.keysFile', 'identity.logout.keysFile']

/** All metrics of `/metrics`. Labels never contain ids, keys, or text chosen by callers. */
export class Metrics {
  readonly registry = new Registry()
  /** The metrics that only a server has. A region inside an app lacks them. */
  readonly instruments = new Instruments()
  readonly #reloads = this.instruments.counter(
    'sojourn_reloads_total',
    'Reloads of files of certificates, tokens and keys, by file and outcome',
    { file: RELOADED_FILES, outcome: ['ok', 'INVALID_OPTION', 'BUG'] },
  )
  readonly #identityRequests = this.instruments.counter(
    'sojourn_identity_requests_total',
    'Requests of the identity listener, by endpoint and outcome',
    { endpoint: ['introspect', 'revoke', 'logout', 'jwks'], outcome: IDENTITY_OUTCOMES },
  )

  constructor(region: string, clients: () => ClientsStatus | undefined) {
    this.registry.setDefaultLabels({ region })
    collectDefaultMetrics({ register: this.registry })
    defineClientMetrics(this.instruments, clients)
  }

  countReload(file: string, error?: unknown): void {
    this.#reloads.inc({ file, outcome: error === undefined ? 'ok' : isSojournError(error) ? error.code : 'BUG' })
  }

  /** Counts a request to the identity listener. `outcome` must come from a fixed list, because it is a label. */
  countIdentityRequest(endpoint: string, outcome: string): void {
    this.#identityRequests.inc({ endpoint, outcome })
  }

  /** Registers all metrics. Call it once the region is open. */
  register({ region, instruments }: Meter): void {
    exposeMetrics(this.registry, region.region, [...instruments.all, ...this.instruments.all])
  }
}
