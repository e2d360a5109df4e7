/** The metrics of a server: those of its region, of its listeners, and of the process. */
import { isSojournError } from '@sojourn/core/internal'
import { Instruments, type Meter, showMetrics } from '@sojourn/region/admin'
import type { ClientsStatus } from '@sojourn/wire'
import { collectDefaultMetrics, Registry } from 'prom-client'
import { readClients } from './metrics/clients.js'

/** Failures; successful results depend on the endpoint. */
const IDENTITY_OUTCOMES = ['INVALID_OPTION', 'FRAME_INVALID', 'TOKEN_REFUSED', 'SCOPE_REFUSED', 'OVERLOADED', 'BUG']
const RELOADED_FILES = [
  'links',
  'clients',
  'admin',
  'identity',
  'redis',
  'memcached',
  'tokens',
  'identity.keysFile',
  'identity.logout.keysFile',
]

/** All metrics of `/metrics`. Labels never contain ids, keys, or text chosen by callers. */
export class Metrics {
  readonly registry = new Registry()
  /** For the metrics that only servers have. */
  readonly instruments = new Instruments()
  readonly #reloads = this.instruments.counter(
    'sojourn_reloads_total',
    'Reloads of files of certificates, tokens and keys, by file and outcome',
    { file: RELOADED_FILES, outcome: ['ok', 'INVALID_OPTION', 'BUG'] },
  )
  readonly #identity = this.instruments.counter(
    'sojourn_identity_requests_total',
    'Requests of the identity listener, by endpoint and outcome',
    { endpoint: ['introspect', 'revoke', 'logout', 'jwks'], outcome: IDENTITY_OUTCOMES },
  )

  constructor(region: string, clients: () => ClientsStatus | undefined) {
    this.registry.setDefaultLabels({ region })
    collectDefaultMetrics({ register: this.registry })
    readClients(this.instruments, clients)
  }

  reloaded(file: string, error?: unknown): void {
    this.#reloads.inc({ file, outcome: error === undefined ? 'ok' : isSojournError(error) ? error.code : 'BUG' })
  }

  /** @param outcome from a fixed list */
  askedOfTokens(endpoint: string, outcome: string): void {
    this.#identity.inc({ endpoint, outcome })
  }

  /** Call it when the region is open. */
  show({ region, instruments }: Meter): void {
    showMetrics(this.registry, region.region, [...instruments.all, ...this.instruments.all])
  }
}
