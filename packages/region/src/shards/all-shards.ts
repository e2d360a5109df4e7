/**
 * Makes the shards of a region behave like one replica. A call about one session goes to the shard of its key. A call
 * about many goes to every shard, and this file merges the results.
 *
 * The sessions of one *subject* (a user) are spread over all shards. So some calls that are one step in a replica take
 * several steps here, and must keep later calls from getting in between.
 *
 * A logout everywhere must end a login that was called before it, and spare one that was called after it. So it travels
 * on the connection of the other calls, as a barrier. Waiting for its answer instead would stall each shard for a round
 * trip between regions.
 */
import {
  ASK_PEERS_FOR_WRITE,
  addContext,
  allSettled,
  asUncertain,
  Call,
  checkCall,
  type EndReceipt,
  isAboveLocal,
  isSojournError,
  isUnanswered,
  joinRecentEnds,
  notFound,
  optionalDuration,
  type ReadOptions,
  type RecentEnds,
  type RecentEndsOptions,
  refuseOption,
  type Session,
  SKIP_PEERS,
  type SubjectSession,
  type WriteOptions,
} from '@sojourn/core/internal'
import { shardOf } from '@sojourn/wire'
import type { Router } from './router.js'
import type { Shards } from './shards.js'
import type { SubjectLimit } from './subject-limit.js'

/** Limits the `timeout` of `endOthers` for the quorum read of its session, which delays all later calls. */
const MAX_LOOKUP_MS = 2_000

export class AllShards {
  readonly #shards: Shards
  /** Set if logins beyond `session.maxPerSubject` are refused, so that each login must count the sessions first. */
  readonly #refusingLimit: SubjectLimit | undefined
  readonly #router: Router
  readonly #shardNumbers: readonly number[]
  /**
   * For each subject, a promise that settles after the calls for which its next login must wait. An entry lasts only
   * while such a call is open.
   */
  readonly #loginQueues = new Map<string, Promise<unknown>>()
  /** Counts the sessions that this process has created, to spread them evenly. */
  #createdCount = 0

  /** @param shardNumbers the shards that calls about many sessions go to. Default: all */
  constructor(shards: Shards, router: Router, subjectLimit?: SubjectLimit, shardNumbers?: readonly number[]) {
    this.#shards = shards
    this.#refusingLimit = subjectLimit?.isRefusing ? subjectLimit : undefined
    this.#router = router
    this.#shardNumbers = shardNumbers ?? Array.from({ length: shards.count }, (_, shard) => shard)
  }

  get hasWaitingLogins(): boolean {
    return this.#loginQueues.size > 0
  }

  /** Sends a call to its shard, or to all. Like `Router.route`, it may return or throw synchronously. */
  dispatch(call: Call): unknown {
    if (this.#shards.count === 1) return this.#router.route(0, call)
    if (call.declaration.about === 'many') return this.#fanOut(call)
    const { key, subject } = call
    const shard = key === undefined ? this.#shardForNew() : shardOf(key, this.#shardNumbers.length)
    const mustQueue = subject !== undefined && (this.#refusingLimit || this.#loginQueues.has(subject))
    return mustQueue ? this.#queueLogin(shard, subject, call) : this.#router.route(shard, call)
  }

  #fanOut(call: Call): unknown {
    switch (call.name) {
      case 'sessions':
        return this.#sessions(call)
      case 'sessionsOf':
        return this.#sessionsOf(call)
      case 'endOthers':
        return this.#router.calls.track(this.#endOthers(call))
      case 'endSubject':
        return this.#router.calls.track(this.#endSubject(call))
      case 'recentEnds':
        return this.#recentEnds(call)
      // The other calls, such as `count` and `endAll`, return a number of sessions.
      default:
        return this.#askAll<number>(
          (shard) => this.#router.route(shard, call),
          (counts) => call.declaration.changes && hasAny(counts),
        ).then(sumOf)
    }
  }

  /** Sends a login after its subject's queue, and after a check of `session.maxPerSubject` if that refuses logins. */
  #queueLogin(shard: number, subject: string, call: Call): Promise<unknown> {
    const prepared = Promise.resolve(this.#loginQueues.get(subject)).then(async () => {
      // A `rebind` only corrects the stored user of a session that is already logged in, so the limit is not checked.
      // With a `nextId`, it is a login that keeps its id.
      if (!call.options?.rebind || call.context.nextId) await this.#refusingLimit?.check(call)
      return call
    })
    return this.#delayLoginsUntil(subject, this.#router.calls.track(this.#router.routeLater(shard, call, prepared)))
  }

  /** Picks the shard for a new session. It takes this process's shards in turn, if it has any, to save a round trip. */
  #shardForNew(): number {
    const { all, count } = this.#shards
    this.#createdCount++
    return all.length === 0 ? this.#createdCount % count : all[this.#createdCount % all.length]!.number
  }

  /** Makes the subject's later logins wait for `answer`. */
  #delayLoginsUntil<T>(subject: string, answer: Promise<T>): Promise<T> {
    const tail = allSettled([this.#loginQueues.get(subject), answer]).then(() => {
      if (this.#loginQueues.get(subject) === tail) this.#loginQueues.delete(subject)
    })
    this.#loginQueues.set(subject, tail)
    return answer
  }

  /**
   * Asks all shards at once, and returns their results. If several fail, it throws an error with `mayHaveApplied` in
   * preference, because the caller must not conclude that nothing has happened.
   * @param isPartial given the results of the other shards, says whether a failure leaves a write partly applied
   */
  async #askAll<T>(ask: (shard: number) => unknown, isPartial = (_results: readonly T[]) => false): Promise<T[]> {
    const outcomes = await allSettled(this.#shardNumbers.map(async (shard) => ask(shard) as T))
    const results = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value as T] : []))
    const errors: unknown[] = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason] : []))
    if (errors.length === 0) return results
    const error = errors.find((candidate) => isSojournError(candidate) && candidate.mayHaveApplied) ?? errors[0]
    throw isSojournError(error) && isPartial(results) ? asUncertain(error) : error
  }

  /** Asks each shard for its recent ends. The option `since` has one position for each shard. */
  async #recentEnds(call: Call): Promise<RecentEnds> {
    checkCall('recentEnds', call.options)
    const { since = [] } = (call.options ?? {}) as RecentEndsOptions
    const ask = (shard: number) =>
      this.#router.routeUnordered(shard, call.with({ since: since.slice(shard, shard + 1) }))
    return joinRecentEnds(await this.#askAll<RecentEnds>(ask))
  }

  async *#sessions(call: Call): AsyncGenerator<unknown> {
    for (const shard of this.#shardNumbers) yield* this.#router.route(shard, call) as AsyncIterable<unknown>
  }

  /** Merges the subject's sessions from all shards, the oldest login first. */
  async *#sessionsOf({ subject }: Call): AsyncGenerator<SubjectSession> {
    const call = new Call('sessionsOf', [subject])
    const sessions: SubjectSession[] = []
    await this.#askAll(async (shard) => {
      for await (const item of this.#router.route(shard, call) as AsyncIterable<SubjectSession>) sessions.push(item)
    })
    yield* sessions.sort((a, b) => loginTimeOf(a) - loginTimeOf(b) || (a.handle < b.handle ? -1 : 1))
  }

  /**
   * Looks up the session's subject, and ends its other sessions in every shard. All later calls wait for the lookup. So
   * if the id is unknown here, the call gives up its place in the order before it asks the peers.
   */
  async #endOthers(call: Call, mayAskPeers = true): Promise<EndReceipt> {
    const { options, key } = call
    checkCall('endOthers', options)
    const startedAt = this.#router.clock.monotonic()
    const prepared = this.#readForWrite(call).then((session) => {
      if (session === undefined) throw notFound().refusal
      if (session.subject === undefined)
        refuseOption('id', 'the session has no subject. Log the user in with `elevate` first')
      return new Call('endSubject', [session.subject, { ...options, except: [key] }])
    })
    try {
      return mergeReceipts(
        await this.#askAll<EndReceipt>((shard) => this.#router.routeLater(shard, call, prepared), hasAny),
      )
    } catch (error) {
      const askPeers = { ...ASK_PEERS_FOR_WRITE, timeout: options?.timeout }
      if (mayAskPeers && isSojournError(error, 'SESSION_NOT_FOUND') && (await this.#readFromPeers(call, askPeers)))
        return this.#endOthers(this.#router.withPatienceLeft(call, startedAt), false)
      throw error
    }
  }

  /** Reads the session of a call after all earlier calls. It asks a quorum if its shard would do so for a write. */
  async #readForWrite(call: Call): Promise<Session | undefined> {
    const localGet = () => new Call('get', [call.args[0], { read: 'local' }])
    const local = this.dispatch(localGet()) as Session | undefined | Promise<Session | undefined>
    const { levels, quorumTimeoutMs } = this.#router.consistency
    const { write = levels.write, timeout } = (call.options ?? {}) as WriteOptions
    if (!isAboveLocal(levels.read) || !isAboveLocal(write)) return local
    const timeoutMs = optionalDuration(timeout, 'timeout') ?? quorumTimeoutMs
    // Ask the peers without waiting for earlier calls. Otherwise, the waits of several `endOthers` would add up.
    await Promise.all([local, this.#readFromPeers(call, { timeout: Math.min(timeoutMs, MAX_LOOKUP_MS) })])
    // The shard has now stored the peers' answers, and performed the earlier calls.
    return this.#getUnordered(localGet())
  }

  /** Returns undefined if too few regions answer. */
  async #readFromPeers({ args: [id], context }: Call, options: ReadOptions): Promise<Session | undefined> {
    const readOptions = addContext({ ...options, ...SKIP_PEERS }, { patienceMs: context.patienceMs })
    try {
      return await this.#getUnordered(new Call('get', [id, readOptions]))
    } catch (error) {
      if (isUnanswered(error)) return undefined
      throw error
    }
  }

  /** Reads for a call that has its place in the order. An ordered read would wait for that call for ever. */
  #getUnordered(get: Call): Promise<Session | undefined> {
    return this.#router.routeUnordered(shardOf(get.key!, this.#shards.count), get) as Promise<Session | undefined>
  }

  /**
   * Ends a subject's sessions in every shard. Its later logins wait for the answer if the end has two steps, or if they
   * must count its sessions.
   */
  #endSubject(call: Call): Promise<EndReceipt> {
    const { subject, options } = call
    const hasProviderSid = subject !== undefined && Boolean(options?.sid)
    const answer = hasProviderSid
      ? this.#endProviderSession(call)
      : this.#askAll<EndReceipt>((shard) => this.#router.route(shard, call), hasAny).then(mergeReceipts)
    const blocksLogins = subject !== undefined && (hasProviderSid || this.#refusingLimit)
    return blocksLogins ? this.#delayLoginsUntil(subject, answer) : answer
  }

  /**
   * Ends the sessions that belong to one session (`sid`) of an identity provider.
   *
   * A replica that does not know the `sid` falls back to ending those sessions of the subject that have no `sid`. A
   * shard must not decide that alone, because another shard may know the `sid`. So there are two steps:
   * 1. Each shard that knows the `sid` ends its sessions.
   * 2. All shards end the `sid`. They apply the fallback only if no shard knew it in step 1.
   */
  async #endProviderSession(call: Call): Promise<EndReceipt> {
    const startedAt = this.#router.clock.monotonic()
    const callIfKnown = call.withContext({ ifKnown: true })
    const endIfKnown = async (shard: number) => {
      try {
        return [((await this.#router.route(shard, callIfKnown)) as EndReceipt).ended]
      } catch (error) {
        if (isSojournError(error, 'SESSION_NOT_FOUND')) return []
        throw error
      }
    }
    const endedCounts = (await this.#askAll<number[]>(endIfKnown, (results) => results.some(hasAny))).flat()
    if (!hasAny(endedCounts) && call.context.ifKnown) throw notFound().refusal
    const remainingCall = hasAny(endedCounts) ? new Call('endSubject', [undefined, call.options]) : call
    // Step 2 needs no ordering: step 1 came after all earlier calls, and later logins wait for the whole call.
    const receipts = await this.#askAll<EndReceipt>(
      (shard) => this.#router.routeUnordered(shard, this.#router.withPatienceLeft(remainingCall, startedAt)),
      (results) => hasAny(endedCounts) || hasAny(results),
    )
    const receipt = mergeReceipts(receipts)
    return { ...receipt, ended: receipt.ended + sumOf(endedCounts) }
  }
}

/** Adds up the receipts of all shards. A region has stored the end (`held`) only if all its shards have. */
const mergeReceipts = (receipts: readonly EndReceipt[]): EndReceipt => {
  const isStoredIn = (region: string) => receipts.every((receipt) => receipt.regions[region] === 'held')
  const regions = Object.keys(receipts[0]!.regions).map((region) => [region, isStoredIn(region) ? 'held' : 'pending'])
  return { ended: sumOf(receipts.map(({ ended }) => ended)), regions: Object.fromEntries(regions) }
}

/** True for a list that is not empty. As `isPartial`, it says that some shard has applied the write. */
const hasAny = (results: readonly unknown[]): boolean => results.length > 0
const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, number) => sum + number, 0)
const loginTimeOf = ({ loggedInAt, createdAt }: SubjectSession): number => loggedInAt ?? createdAt
