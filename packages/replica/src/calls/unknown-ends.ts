/**
 * Limits the logouts of unknown ids. While a peer does not answer, such an id may be one that it has issued, so its end
 * is stored for up to 800 days. Anybody can make up ids, though, and must not be able to fill the store that way.
 *
 * A fixed number a day would fail a large site in a long outage, because many libraries begin each login by deleting an
 * id that was never stored. So the limit is a token bucket that new sessions refill: a login pays for itself, and only
 * logouts that far outnumber the new sessions empty it. Those fail, and store nothing.
 *
 * A made-up id never gets here if the app signs its cookies. `endHandle` is not limited, because its caller has the
 * handle from a listing or a verified token. The buckets are in memory, so a shard's next owner starts with full ones.
 */
import {
  Cache,
  type CreateOptions,
  contextOf,
  KEY_DEVICE_PREFIX,
  type Refusal,
  type SessionKey,
  SojournError,
} from '@sojourn/core/internal'
import type { ReplicaContext } from '../context.js'

/** The size of a region's bucket. Its tombstones take about 6 MB of memory and disk together. */
const MAX_IN_A_ROW = 50_000
/** Time refills the bucket, too. Otherwise, an app whose every new session follows such a logout would never recover. */
const REFILL_PER_DAY = 10_000
/** One for the login that has created the session, and one for a logout after it has expired. */
const REFILL_PER_SESSION = 2
/** The unknown secrets of one session that can be ended, so that a single id cannot empty the bucket. */
const MAX_PER_SESSION = 16
/** The sessions whose unknown secrets are counted. */
const MAX_COUNTED_SESSIONS = 4_096
const DAY_MS = 86_400_000

const refuse = (excess: string, limit: number): Refusal => ({
  refusal: new SojournError(
    'OVERLOADED',
    `the logout was not stored: no reachable region knows its id, and ${excess}. Repeat it when all regions answer, or remove a region that is lost. Signed cookies keep made-up ids away`,
    { limit },
  ),
})

const TOO_MANY = `there were too many of these (${MAX_IN_A_ROW}, and ${REFILL_PER_SESSION} for each new session)`

export class UnknownEnds {
  /** For ids of sessions that this region lacks. */
  readonly #ids: TokenBucket
  /** For unknown secrets of sessions that it has. A flood of made-up ids must not fail those logouts. */
  readonly #secrets: TokenBucket
  readonly #secretCounts: Cache<number>

  constructor({ clock, settings }: ReplicaContext) {
    this.#ids = new TokenBucket(clock, settings.shards)
    this.#secrets = new TokenBucket(clock, settings.shards)
    this.#secretCounts = new Cache({ maxEntries: MAX_COUNTED_SESSIONS, maxBytes: Infinity }, clock)
  }

  /** Refills the buckets for a new session. */
  onCreated(options: CreateOptions): void {
    // With `deletedFor`, a key-value adapter follows each deletion with a later session of that key (key-sessions.ts of
    // the middleware). If that counted, made-up keys would pay for themselves.
    if (contextOf(options).reopens && !options.device?.startsWith(KEY_DEVICE_PREFIX)) return
    this.#ids.add(REFILL_PER_SESSION)
    this.#secrets.add(REFILL_PER_SESSION)
  }

  /** Counts the end of a session that this region lacks. Returns a refusal if it is one too many. */
  admitId(): Refusal | undefined {
    return this.#ids.take() ? undefined : refuse(TOO_MANY, MAX_IN_A_ROW)
  }

  /** Counts the end of an unknown secret of a live session. Returns a refusal if it is one too many. */
  admitSecret(key: SessionKey): Refusal | undefined {
    const count = this.#secretCounts.get(key) ?? 0
    if (count >= MAX_PER_SESSION) return refuse(`its session has had ${MAX_PER_SESSION} of these`, MAX_PER_SESSION)
    if (!this.#secrets.take()) return refuse(TOO_MANY, MAX_IN_A_ROW)
    this.#secretCounts.set(key, count + 1)
    return undefined
  }
}

/** One shard's share of a region's bucket. */
class TokenBucket {
  readonly #clock: ReplicaContext['clock']
  readonly #shards: number
  #tokens = Number.POSITIVE_INFINITY
  #refilledAt: number

  constructor(clock: ReplicaContext['clock'], shards: number) {
    this.#clock = clock
    this.#shards = shards
    this.#refilledAt = clock.monotonic()
  }

  /** Adds tokens. The next {@link take} drops those that do not fit. */
  add(tokens: number): void {
    this.#tokens += tokens
  }

  take(): boolean {
    const now = this.#clock.monotonic()
    const refill = ((now - this.#refilledAt) * REFILL_PER_DAY) / DAY_MS / this.#shards
    this.#refilledAt = now
    this.#tokens = Math.min(this.#tokens + refill, MAX_IN_A_ROW / this.#shards)
    if (this.#tokens < 1) return false
    this.#tokens--
    return true
  }
}
