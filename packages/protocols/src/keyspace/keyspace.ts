/**
 * Presents a region's sessions as the keys of a Redis or Memcached server (ADR 33). A server has one `Keyspace`, which
 * holds the state that all its connections share, whatever their protocol.
 */
import { type Clock, type Random, readOptions, systemClock, systemRandom } from '@sojourn/core/internal'
import { KEYSPACE_OPTIONS, type KeyspaceSettings } from '../options.js'
import type { EntryStore } from './entry.js'
import { Generations, type KeySessions } from './generations.js'
import { anyOf, type Matcher } from './glob.js'
import { KeyOrder } from './key-order.js'
import { Listing } from './listing.js'
import { lockStore } from './locks.js'
import type { AskKeyOwner } from './owners.js'
import { KeyReads } from './reads.js'

export interface KeyspaceOptions {
  readonly sessions: KeySessions & { readonly limits: { readonly maxTimeoutMs: number } }
  readonly ask: AskKeyOwner
  /** The number of other regions. */
  readonly peers: () => number
  /** Called for each write that is dropped because it arrived after its key was deleted. */
  readonly dropped?: () => void
  readonly settings?: KeyspaceSettings
  readonly clock?: Clock
  readonly random?: Random
}

/**
 * Stores keys and values as the sessions of a region.
 * @example
 * const keyspace = new Keyspace({ sessions: replica, ask: (request) => answerAsOwner(replica, request), peers: () => 0 })
 */
export class Keyspace {
  readonly sessions: KeyspaceOptions['sessions']
  readonly ask: AskKeyOwner
  readonly clock: Clock
  readonly peers: () => number
  readonly dropped: () => void
  readonly maxLifetimeMs: number
  readonly order = new KeyOrder()
  readonly generations: Generations
  readonly reads: KeyReads
  readonly listing: Listing
  readonly locks: EntryStore
  readonly isLock: Matcher
  readonly isMerged: Matcher
  readonly isUnpooled: Matcher

  constructor(options: KeyspaceOptions) {
    const { sessions, ask, settings = readOptions(KEYSPACE_OPTIONS, {}), clock = systemClock } = options
    this.sessions = sessions
    this.ask = ask
    this.clock = clock
    this.peers = options.peers
    this.dropped = options.dropped ?? (() => {})
    this.maxLifetimeMs = sessions.lifetimes().maxLifetimeMs
    this.reads = new KeyReads(settings, clock)
    this.listing = new Listing(sessions, settings)
    this.locks = lockStore(ask, settings.maxLocks)
    this.generations = new Generations(sessions, {
      ask,
      clock,
      locks: this.locks,
      isFinal: anyOf(settings.final),
      random: options.random ?? systemRandom,
    })
    this.isLock = anyOf(settings.locks)
    const [merges, isWhole, isUnpooled] = [anyOf(settings.merge), anyOf(settings.whole), anyOf(settings.unpooled)]
    this.isMerged = (name) => merges(name) && !isWhole(name)
    this.isUnpooled = (name) => isUnpooled(name) || this.isMerged(name)
  }

  /** Returns the time on the clock by which sessions expire. */
  now(): number {
    return this.sessions.now?.() ?? this.clock.now()
  }
}
