/** Encodes the calls of operators for the shards and servers of the region, and answers those of other servers. */
import { isSojournError, type Member, type Row, SojournError } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'
import { beginList, isMoved, moved, type Region } from '@sojourn/region'
import { encodeRows, rowsIn } from '../backup/format.js'
import { type ArgumentsOf, type ResultOf, SHARD_CALLS, type ShardCall } from './shard-calls.js'

/** How long a call waits for a shard that moves. */
const MOVE_MS = 10_000
/** Attempts to copy a shard that moves each time. */
const MAX_COPIES = 5

/** The calls that every server answers about itself. Arguments and results are sent as JSON. */
export interface ServerCalls {
  readonly [name: string]: (...args: never) => unknown
}

type Request =
  | { readonly server: string; readonly args: readonly unknown[] }
  | { readonly call: ShardCall; readonly shards: readonly number[]; readonly args: readonly unknown[] }
  | { readonly rowsOf: number }

const json = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value ?? null))

export class WholeRegion<S extends ServerCalls> {
  readonly #region: Region
  readonly #server: S

  constructor(region: Region, server: S) {
    this.#region = region
    this.#server = server
  }

  /** The number of shards. */
  get count(): number {
    return this.#region.roster.owners.length
  }

  /** Answers another server of the region. */
  async *answer(request: unknown): AsyncGenerator<Uint8Array> {
    const asked = request as Request
    if ('server' in asked) yield json(await this.#serverCall(asked.server)(...(asked.args as never)))
    else if ('call' in asked) yield json(await this.#here(asked.call, asked.shards, asked.args))
    else for await (const rows of this.#rowsHere(asked.rowsOf)) yield encodeRows(rows)
  }

  #serverCall(name: string): ServerCalls[string] {
    if (Object.hasOwn(this.#server, name)) return this.#server[name]!
    throw new SojournError('LINK_VERSION', 'the servers of the region run different versions')
  }

  /** The results of the shards that run here. */
  async #here(name: ShardCall, numbers: readonly number[], args: readonly unknown[]): Promise<Record<number, unknown>> {
    const { replicas } = this.#region
    const shards = this.count
    const call = SHARD_CALLS[name] as (...args: readonly unknown[]) => Promise<unknown>
    const answers = numbers.map(async (shard) => {
      const replica = replicas.get(shard)
      return replica ? [[shard, await call(replica, { shard, shards }, ...args)]] : []
    })
    return Object.fromEntries((await Promise.all(answers)).flat())
  }

  #rowsHere(shard: number): AsyncIterable<readonly Row[]> {
    const replica = this.#region.replicas.get(shard)
    if (replica === undefined) throw moved(shard)
    return replica.rows()
  }

  /**
   * Makes a call on some shards. Waits for shards that move.
   * @param shards default: all
   * @returns the results by the number of the shard
   * @throws UNAVAILABLE if no process runs a shard
   */
  onShards<N extends ShardCall>(
    call: N,
    args: ArgumentsOf<N>,
    numbers: readonly number[] = Array.from({ length: this.count }, (_, shard) => shard),
  ): Promise<ReadonlyMap<number, ResultOf<N>>> {
    const ask = (owner: Member | undefined, shards: readonly number[]) =>
      owner ? this.#answerOf(owner.id, { call, shards, args }) : this.#here(call, shards, args)
    return this.#region.askOwners(numbers, (...asked) => ask(...asked) as Promise<Record<number, ResultOf<N>>>, MOVE_MS)
  }

  async #answerOf(server: string, request: Request): Promise<unknown> {
    for await (const part of this.#send(server, request)) return jsonIn(Buffer.from(part).toString())
    throw new SojournError('CONNECTION_LOST', 'a server of the region sent an empty answer')
  }

  #send(id: string, request: Request): AsyncIterable<Uint8Array> {
    const member = this.#region.roster.members.find((each) => each.id === id)
    if (member === undefined) throw new SojournError('CONNECTION_LOST', 'a server of the region has left')
    return this.#region.ask(member, request)
  }

  /** Makes a call on another server. Undefined if it does not answer. */
  async onServer<N extends keyof S & string>(
    id: string,
    name: N,
    ...args: Parameters<S[N]>
  ): Promise<Awaited<ReturnType<S[N]>> | undefined> {
    try {
      return (await this.#answerOf(id, { server: name, args })) as Awaited<ReturnType<S[N]>>
    } catch (error) {
      if (isMoved(error)) return undefined
      throw error
    }
  }

  /** Makes a call on every server, including those that have just started. Those that do not answer are left out. */
  async onServers<N extends keyof S & string>(
    name: N,
    ...args: Parameters<S[N]>
  ): Promise<ReadonlyMap<string, Awaited<ReturnType<S[N]>>>> {
    await this.#region.refresh()
    const { roster, member } = this.#region
    const others = roster.members.filter(({ id }) => id !== member.id)
    const answers = await Promise.all([
      [member.id, await this.#server[name]!(...(args as never))] as const,
      ...others.map(async ({ id }) => [id, await this.onServer(id, name, ...args)] as const),
    ])
    const answered = answers.filter(([, answer]) => answer !== undefined)
    return new Map(answered as [string, Awaited<ReturnType<S[N]>>][])
  }

  /** The rows of all shards, one after the other. Each ends with its state. Of rows with the same key, the last counts. */
  async *rows(): AsyncGenerator<readonly Row[]> {
    for (let shard = 0; shard < this.count; shard++) yield* this.#rowsOf(shard)
  }

  /** If the shard moves meanwhile, its new owner copies it again. */
  async *#rowsOf(shard: number): AsyncGenerator<readonly Row[]> {
    for (let attempt = 1; ; attempt++) {
      const copy = await this.#beginRows(shard)
      let last: readonly Row[] = []
      try {
        for await (const rows of copy) {
          yield last
          last = rows
        }
        // The state is in the last part, and only a whole copy may have it.
        yield last
        return
      } catch (error) {
        if (attempt === MAX_COPIES || !(isMoved(error) || isSojournError(error, 'STORE_FAILED'))) throw error
      }
    }
  }

  async #beginRows(shard: number): Promise<AsyncIterable<readonly Row[]>> {
    const begin = async (owner: Member | undefined) => ({
      [shard]: await beginList(owner ? this.#rowsAt(owner, shard) : this.#rowsHere(shard)),
    })
    return (await this.#region.askOwners([shard], begin, MOVE_MS)).get(shard)!
  }

  async *#rowsAt(owner: Member, shard: number): AsyncGenerator<readonly Row[]> {
    for await (const part of this.#send(owner.id, { rowsOf: shard })) yield rowsIn(part)
  }
}
