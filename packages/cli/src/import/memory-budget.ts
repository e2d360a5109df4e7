/**
 * Keeps an import from filling a Redis. A full server evicts the entries of the previous store, whose users are then
 * logged out in both stores. If it cannot evict, it refuses every login instead.
 */
import { SojournError, systemClock } from '@sojourn/core/internal'
import { readRedisMemory } from '@sojourn/engines/redis'
import { formatMegabytes } from '../terminal/counted.js'
import type { Output } from '../terminal/output.js'

/** A session's memory in Redis, as measured with Redis 7: its keys and metadata, and its document with padding. */
const OVERHEAD_BYTES = 700
const DOCUMENT_FACTOR = 1.4
/** The share of `maxmemory` that must stay free, for the journal, the server's buffers and new logins. */
const RESERVE_SHARE = 0.2

/**
 * Returns the memory that an import may use, or undefined unless its target is a Redis with `maxmemory`.
 * @param sourceAddress a Redis source. A server does not tell its location, so a region in the source is taken for it
 */
export const readAvailableBytes = async (
  { location, url }: { readonly location?: string | undefined; readonly url?: string | undefined },
  sourceAddress: string | undefined,
  out: Pick<Output, 'notice'>,
): Promise<number | undefined> => {
  const isRedis = /^\s*(redis|valkey)s?:\/\//i.test(location ?? '')
  // A source may forbid scripts, or be a replica.
  const source = url && sourceAddress ? await readRedisMemory(sourceAddress, systemClock).catch(() => []) : []
  if (!isRedis && !source.some(({ hasRegion }) => hasRegion)) return undefined
  const servers = isRedis ? await readRedisMemory(location!, systemClock) : source
  if (servers.some(({ limitBytes }) => limitBytes === undefined))
    out.notice(
      "sojourn: Redis hides its maxmemory, so the import cannot check that the sessions fit. A full Redis evicts keys or refuses logins: compare the estimate of --dry-run with your provider's limit",
    )
  const spare = servers.flatMap(({ limitBytes = 0, usedBytes }) =>
    limitBytes > 0 ? Math.max(0, limitBytes * (1 - RESERVE_SHARE) - usedBytes) : [],
  )
  // Sessions spread over all servers, so the fullest one decides.
  return spare.length > 0 ? Math.min(...spare) * servers.length : undefined
}

/** Adds up the memory of the sessions that an import creates. */
export class MemoryBudget {
  neededBytes = 0
  readonly #availableBytes: number

  constructor(availableBytes = Number.POSITIVE_INFINITY) {
    this.#availableBytes = availableBytes
  }

  add(documentBytes: number): void {
    this.neededBytes += Math.ceil(OVERHEAD_BYTES + DOCUMENT_FACTOR * documentBytes)
  }

  /** The line of a dry run's summary. */
  get summary(): string {
    return `memory needed, if Sojourn is in Redis: about ${formatMegabytes(this.neededBytes)}`
  }

  /** The reason to refuse the sessions that were added, if there is one. */
  get objection(): string | undefined {
    if (this.neededBytes <= this.#availableBytes) return undefined
    return `the sessions need more than the ${formatMegabytes(this.#availableBytes)} that Redis has below ${100 - 100 * RESERVE_SHARE} % of its maxmemory, and a full Redis evicts keys or refuses logins. Raise maxmemory, or give Sojourn another database`
  }

  /** @param outcome the end of the message @throws STORE_FAILED if the sessions do not fit */
  check(outcome: string): void {
    if (this.objection) throw new SojournError('STORE_FAILED', `${this.objection}. ${outcome}`, { reason: 'full' })
  }
}
