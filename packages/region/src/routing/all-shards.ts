/** Makes calls that concern all shards, and joins their results. */
import {
  type CallName,
  type EndHandleOptions,
  type EndReceipt,
  type EndSubjectOptions,
  IF_KNOWN,
  isSojournError,
  notFound,
  refuseOption,
  type Session,
  type SubjectSession,
  sessionKey,
} from '@sojourn/core/internal'

/** Makes a call on one shard. */
export type OnShard = (shard: number, name: CallName, args: readonly unknown[]) => unknown
/** Lists sessions of one shard. */
export type ListShard = <T>(shard: number, name: CallName, args: readonly unknown[]) => AsyncIterable<T>

export class AllShards {
  readonly #shards: readonly number[]
  readonly #shardOf: (id: string) => number
  readonly #perform: OnShard
  readonly #list: ListShard

  constructor(count: number, shardOf: (id: string) => number, perform: OnShard, list: ListShard) {
    this.#shards = Array.from({ length: count }, (_, shard) => shard)
    this.#shardOf = shardOf
    this.#perform = perform
    this.#list = list
  }

  /** @param args the arguments of the call, which is declared as one about many sessions */
  perform(name: CallName, args: readonly unknown[]): unknown {
    switch (name) {
      case 'sessions':
        return this.#sessions()
      case 'sessionsOf':
        return this.#sessionsOf(args[0] as string)
      case 'endOthers':
        return this.#endOthers(args[0] as string, args[1] as EndHandleOptions | undefined)
      case 'endSubject':
        return this.#endSubject(args[0] as string | undefined, args[1] as EndSubjectOptions | undefined)
      default:
        return this.#sum(name, args)
    }
  }

  #all<T>(name: CallName, args: readonly unknown[]): Promise<T[]> {
    return Promise.all(this.#shards.map((shard) => this.#perform(shard, name, args) as Promise<T>))
  }

  async #sum(name: CallName, args: readonly unknown[]): Promise<number> {
    return sumOf(await this.#all<number>(name, args))
  }

  async *#sessions(): AsyncGenerator<unknown> {
    for (const shard of this.#shards) yield* this.#list(shard, 'sessions', [])
  }

  /** The oldest login first. */
  async *#sessionsOf(subject: string): AsyncGenerator<SubjectSession> {
    const ofShard = async (shard: number) => {
      const found: SubjectSession[] = []
      for await (const each of this.#list<SubjectSession>(shard, 'sessionsOf', [subject])) found.push(each)
      return found
    }
    const all = (await Promise.all(this.#shards.map(ofShard))).flat()
    yield* all.sort((a, b) => loginOf(a) - loginOf(b) || (a.handle < b.handle ? -1 : 1))
  }

  async #endOthers(id: string, options: EndHandleOptions | undefined): Promise<EndReceipt> {
    const session = (await this.#perform(this.#shardOf(id), 'get', [id])) as Session | undefined
    if (session === undefined) throw notFound().refusal
    const { subject } = session
    if (subject === undefined)
      return refuseOption('id', 'the session has no subject. Log the user in with `elevate` first')
    return this.#endSubject(subject, { ...options, except: [sessionKey(id)] })
  }

  /**
   * Ends the sessions of a provider's session in the shards that know it. The others would end all sessions of the
   * subject. Undefined if none knows it.
   */
  async #endKnown(subject: string, options: EndSubjectOptions): Promise<number | undefined> {
    const ends = this.#shards.map(async (shard) => {
      try {
        const args = [subject, { ...options, [IF_KNOWN]: true }]
        return [((await this.#perform(shard, 'endSubject', args)) as EndReceipt).ended]
      } catch (error) {
        if (isSojournError(error, 'SESSION_NOT_FOUND')) return []
        throw error
      }
    })
    const known = (await Promise.all(ends)).flat()
    return known.length === 0 ? undefined : sumOf(known)
  }

  async #endSubject(subject: string | undefined, options: EndSubjectOptions = {}): Promise<EndReceipt> {
    if (options.sid && subject !== undefined) {
      const known = await this.#endKnown(subject, options)
      const rest = known === undefined ? { ...options, sid: undefined } : options
      const receipt = await this.#endSubject(known === undefined ? subject : undefined, rest)
      return { ...receipt, ended: receipt.ended + (known ?? 0) }
    }
    const receipts = await this.#all<EndReceipt>('endSubject', [subject, options])
    const regions = Object.keys(receipts[0]!.regions)
    const isHeld = (region: string) => receipts.every((receipt) => receipt.regions[region] === 'held')
    return {
      ended: sumOf(receipts.map(({ ended }) => ended)),
      regions: Object.fromEntries(regions.map((region) => [region, isHeld(region) ? 'held' : 'pending'])),
    }
  }
}

const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, each) => sum + each, 0)
const loginOf = ({ loggedInAt, createdAt }: SubjectSession): number => loggedInAt ?? createdAt
