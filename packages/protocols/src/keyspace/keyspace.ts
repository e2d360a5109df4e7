/**
 * Presents a region's sessions as the keys of a Redis or Memcached server. A server has one `Keyspace`, which
 * holds the state that all its connections share, whatever their protocol.
 *
 * These protocols do not say which read a write is based on, and we do not guess. A pool writes on another connection
 * than it reads, so guesses would undo logouts and drop logins even without overlapping requests. By default, a write
 * to a deleted key is therefore stored, as in Redis. The options `final`, `unpooled` and `merge` state what an app
 * does.
 */

import {
  type Clock,
  isThenable,
  type Lifetimes,
  type Limits,
  type MaybePromise,
  type Random,
  readOptions,
  systemClock,
  systemRandom,
} from '@sojourn/core/internal'
import { KEYSPACE_OPTIONS, type KeyspaceSettings } from '../options.js'
import type { EntryStore, Key } from './entry.js'
import { type Matcher, matchAnyOf } from './glob.js'
import { Listing } from './listing.js'
import { createLockStore } from './locks.js'
import type { AskKeyOwner } from './owners.js'
import { KeyReads } from './reads.js'
import { type KeySessions, SessionsOfKeys } from './sessions-of-keys.js'

export interface KeyspaceOptions {
  readonly sessions: KeySessions & { readonly limits: Limits }
  /** Sends a request to the process that runs the shard. */
  readonly ask: AskKeyOwner
  /** Returns the number of other regions. */
  readonly peers: () => number
  /** Called for each write that is dropped because it arrived after its key was deleted. */
  readonly dropped?: () => void
  readonly settings?: KeyspaceSettings
  readonly clock?: Clock
  readonly random?: Random
}

/**
 * Stores keys and values as the sessions of a region.
 * @example new Keyspace({ sessions: replica, ask: (request) => answerAsOwner(replica, request), peers: () => 0 })
 */
export class Keyspace {
  readonly sessions: KeyspaceOptions['sessions']
  readonly askOwner: AskKeyOwner
  readonly clock: Clock
  readonly peerCount: () => number
  readonly onDropped: () => void
  readonly lifetimes: Lifetimes
  readonly keyOrder = new KeyOrder()
  /** The commands of all connections that have no reply yet, and the bytes of those and of the values that they have written. */
  readonly unanswered = { commands: 0, bytes: 0 }
  readonly sessionsOfKeys: SessionsOfKeys
  readonly reads: KeyReads
  readonly listing: Listing
  readonly locks: EntryStore
  /** Matches the keys that are kept in memory as locks. */
  readonly isLock: Matcher
  /** Matches the keys whose JSON values merge field by field. */
  readonly isMerged: Matcher
  /** Matches the keys that apps save on the connection that read them, rather than through a pool. */
  readonly isUnpooled: Matcher

  constructor(options: KeyspaceOptions) {
    const { sessions, ask, settings = readOptions(KEYSPACE_OPTIONS, {}), clock = systemClock } = options
    this.sessions = sessions
    this.askOwner = ask
    this.clock = clock
    this.peerCount = options.peers
    this.onDropped = options.dropped ?? (() => {})
    this.lifetimes = sessions.lifetimes()
    this.reads = new KeyReads(settings, clock)
    this.listing = new Listing(sessions, settings)
    this.locks = createLockStore(ask, settings.maxLocks)
    this.sessionsOfKeys = new SessionsOfKeys(sessions, {
      askOwner: ask,
      clock,
      locks: this.locks,
      isFinal: matchAnyOf(settings.final),
      random: options.random ?? systemRandom,
    })
    this.isLock = matchAnyOf(settings.locks)
    const matchesMerge = matchAnyOf(settings.merge)
    const matchesWhole = matchAnyOf(settings.whole)
    const matchesUnpooled = matchAnyOf(settings.unpooled)
    this.isMerged = (name) => matchesMerge(name) && !matchesWhole(name)
    this.isUnpooled = (name) => matchesUnpooled(name) || this.isMerged(name)
  }

  /** True if the commands may fill half of the region's limits on waits. The other half is for its other callers. */
  get isCrowded(): boolean {
    const { maxPendingQuorums, maxPendingQuorumBytes } = this.sessions.limits
    const { commands, bytes } = this.unanswered
    // A read that misses has one question open for each peer.
    return commands * this.peerCount() >= maxPendingQuorums / 2 || bytes >= maxPendingQuorumBytes / 2
  }

  /** Returns the time on the clock by which sessions expire. */
  now(): number {
    return this.sessions.now() ?? this.clock.now()
  }
}

/** Serializes the commands for each key across all connections of a server. Different keys run concurrently. */
class KeyOrder {
  /** The last unfinished command of each key. A command queues for all its keys at once, so it cannot deadlock. */
  readonly #lastCommands = new Map<string, Promise<void>>()

  run<T>(keys: readonly Key[], command: () => MaybePromise<T>): MaybePromise<T> {
    const isBusy = this.#lastCommands.size > 0 && keys.some(({ id }) => this.#lastCommands.has(id))
    const result = isBusy ? Promise.all(keys.map(({ id }) => this.#lastCommands.get(id))).then(command) : command()
    if (!isThenable(result)) return result
    const release = () => {
      for (const { id } of keys) if (this.#lastCommands.get(id) === done) this.#lastCommands.delete(id)
    }
    const done = result.then(release, release)
    for (const { id } of keys) this.#lastCommands.set(id, done)
    return result
  }
}
