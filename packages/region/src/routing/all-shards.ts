/** Makes several shards behave like one replica: it picks a call's shard, or asks all shards and merges the results. */
import {
  asUncertain,
  Call,
  checkCall,
  type EndReceipt,
  IF_KNOWN,
  isSojournError,
  joinRecentEnds,
  notFound,
  type RecentEnds,
  type RecentEndsOptions,
  refuseOption,
  requiresKnownSid,
  type Session,
  type SubjectSession,
} from '@sojourn/core/internal'
import { shardOf } from '@sojourn/wire'
import type { Shards } from '../shards/shards.js'
import type { Router } from './router.js'
import type { SubjectLimit } from './subject-limit.js'

export class AllShards {
  readonly #shards: Shards
  /** Set if logins beyond the limit are refused. */
  readonly #refusingLimit: SubjectLimit | undefined
  readonly #router: Router
  readonly #shardNumbers: readonly number[]
  /** For each subject (user): settles after the calls that its next login must wait for. Bounded by the open calls. */
  readonly #loginQueues = new Map<string, Promise<unknown>>()
  /** Counts the sessions that this process has created, to spread them evenly. */
  #createdCount = 0

  /** @param numbers the shards that calls about many sessions go to. Default: all */
  constructor(shards: Shards, router: Router, limit?: SubjectLimit, numbers?: readonly number[]) {
    this.#shards = shards
    this.#refusingLimit = limit?.isRefusing ? limit : undefined
    this.#router = router
    this.#shardNumbers = numbers ?? Array.from({ length: shards.count }, (_, shard) => shard)
  }

  get hasWaitingLogins(): boolean {
    return this.#loginQueues.size > 0
  }

  perform(call: Call): unknown {
    if (call.declaration.about === 'one') return this.#performOnOne(call)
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
      default:
        return this.#askAll<number>(
          (shard) => this.#router.perform(shard, call),
          (counts) => call.declaration.changes && hasAny(counts),
        ).then(sumOf)
    }
  }

  #performOnOne(call: Call): unknown {
    const { key, subject } = call
    const shard = key === undefined ? this.#shardForNew() : shardOf(key, this.#shardNumbers.length)
    if (subject === undefined || !(this.#refusingLimit || this.#loginQueues.has(subject)))
      return this.#router.perform(shard, call)
    const ready = Promise.resolve(this.#loginQueues.get(subject)).then(async () => {
      await this.#refusingLimit?.check(call)
      return call
    })
    return this.#delayLoginsUntil(subject, this.#router.calls.track(this.#router.performLater(shard, call, ready)))
  }

  /** Prefers the shards that this process runs, so that a new session needs no other process. */
  #shardForNew(): number {
    const { all, count } = this.#shards
    this.#createdCount++
    return all.length === 0 ? this.#createdCount % count : all[this.#createdCount % all.length]!.number
  }

  /** Makes the subject's later logins wait for `answer`. */
  #delayLoginsUntil<T>(subject: string, answer: Promise<T>): Promise<T> {
    const tail = Promise.allSettled([this.#loginQueues.get(subject), answer]).then(() => {
      if (this.#loginQueues.get(subject) === tail) this.#loginQueues.delete(subject)
    })
    this.#loginQueues.set(subject, tail)
    return answer
  }

  /**
   * Asks all shards at once.
   * @param isPartial given the successful results, says whether an error leaves a write partly applied
   */
  async #askAll<T>(ask: (shard: number) => unknown, isPartial = (_results: readonly T[]) => false): Promise<T[]> {
    const outcomes = await Promise.allSettled(this.#shardNumbers.map(async (shard) => ask(shard) as T))
    const results = outcomes.flatMap((each) => (each.status === 'fulfilled' ? [each.value as T] : []))
    const errors: unknown[] = outcomes.flatMap((each) => (each.status === 'rejected' ? [each.reason] : []))
    if (errors.length === 0) return results
    const error = errors.find((each) => isSojournError(each) && each.mayHaveApplied) ?? errors[0]
    throw isSojournError(error) && isPartial(results) ? asUncertain(error) : error
  }

  async #recentEnds(call: Call): Promise<RecentEnds> {
    checkCall('recentEnds', call.options)
    const { since = [] } = (call.options ?? {}) as RecentEndsOptions
    const ask = (shard: number) =>
      this.#router.performUnordered(shard, call.with({ since: since.slice(shard, shard + 1) }))
    return joinRecentEnds(await this.#askAll<RecentEnds>(ask))
  }

  async *#sessions(call: Call): AsyncGenerator<unknown> {
    for (const shard of this.#shardNumbers) yield* this.#router.perform(shard, call) as AsyncIterable<unknown>
  }

  /** Yields the oldest login first. */
  async *#sessionsOf({ subject }: Call): AsyncGenerator<SubjectSession> {
    const call = new Call('sessionsOf', [subject])
    const all: SubjectSession[] = []
    await this.#askAll(async (shard) => {
      for await (const each of this.#router.perform(shard, call) as AsyncIterable<SubjectSession>) all.push(each)
    })
    yield* all.sort((a, b) => loginTimeOf(a) - loginTimeOf(b) || (a.handle < b.handle ? -1 : 1))
  }

  /** Reads the session's subject first. Meanwhile, later calls wait in every shard. */
  async #endOthers(call: Call): Promise<EndReceipt> {
    const { options, args, key } = call
    checkCall('endOthers', options)
    const toEndSubjectCall = async () => {
      const session = (await this.#performOnOne(new Call('get', [args[0], { read: 'local' }]))) as Session | undefined
      if (session === undefined) throw notFound().refusal
      if (session.subject === undefined)
        refuseOption('id', 'the session has no subject. Log the user in with `elevate` first')
      return new Call('endSubject', [session.subject, { ...options, except: [key] }])
    }
    const ready = toEndSubjectCall()
    return mergeReceipts(
      await this.#askAll<EndReceipt>((shard) => this.#router.performLater(shard, call, ready), hasAny),
    )
  }

  #endSubject(call: Call): Promise<EndReceipt> {
    const { subject, options } = call
    const hasProviderSid = subject !== undefined && Boolean(options?.sid)
    const answer = hasProviderSid
      ? this.#endProviderSession(call)
      : this.#askAll<EndReceipt>((shard) => this.#router.perform(shard, call), hasAny).then(mergeReceipts)
    const blocksLogins = subject !== undefined && (hasProviderSid || this.#refusingLimit)
    return blocksLogins ? this.#delayLoginsUntil(subject, answer) : answer
  }

  /**
   * Ends the sessions that belong to one session of an identity provider. A shard that does not know it would end all
   * sessions of the subject, which is right only if no shard knows it. So the shards that know it go first.
   */
  async #endProviderSession(call: Call): Promise<EndReceipt> {
    const ifKnown = call.with({ [IF_KNOWN]: true })
    const endKnown = async (shard: number) => {
      try {
        return [((await this.#router.perform(shard, ifKnown)) as EndReceipt).ended]
      } catch (error) {
        if (isSojournError(error, 'SESSION_NOT_FOUND')) return []
        throw error
      }
    }
    const endedCounts = (await this.#askAll<number[]>(endKnown, (results) => results.some(hasAny))).flat()
    if (!hasAny(endedCounts) && requiresKnownSid(call.options!)) throw notFound().refusal
    const remainingCall = hasAny(endedCounts)
      ? new Call('endSubject', [undefined, call.options])
      : call.with({ sid: undefined })
    // No ordering is needed: the first step came after all earlier calls, and later logins wait for this one.
    const receipts = await this.#askAll<EndReceipt>(
      (shard) => this.#router.performUnordered(shard, remainingCall),
      (results) => hasAny(endedCounts) || hasAny(results),
    )
    const receipt = mergeReceipts(receipts)
    return { ...receipt, ended: receipt.ended + sumOf(endedCounts) }
  }
}

const mergeReceipts = (receipts: readonly EndReceipt[]): EndReceipt => {
  const isHeld = (region: string) => receipts.every((receipt) => receipt.regions[region] === 'held')
  const regions = Object.keys(receipts[0]!.regions).map((region) => [region, isHeld(region) ? 'held' : 'pending'])
  return { ended: sumOf(receipts.map(({ ended }) => ended)), regions: Object.fromEntries(regions) }
}

const hasAny = (results: readonly unknown[]): boolean => results.length > 0
const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, each) => sum + each, 0)
const loginTimeOf = ({ loggedInAt, createdAt }: SubjectSession): number => loggedInAt ?? createdAt
