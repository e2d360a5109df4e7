/**
 * Redis transactions (`MULTI`, `EXEC` and `WATCH`) for one connection. `EXEC` becomes a single request that holds all
 * the transaction's keys, so no other command on this server can interleave with it.
 */
import { answered, type Caller, checkCommandSize, mapSerially, type Request, replyMeter } from '../dialogue.js'
import type { Key, KeyEntry } from '../keyspace/entry.js'
import type { Bytes } from '../keyspace/values.js'
import type { RedisCall } from './command.js'
import { OK, refuse } from './replies.js'

/** The estimated memory of a queued command or a watched key, without its arguments. */
const OVERHEAD_BYTES = 256
/** Commands that would change the keys or scopes of queued commands, or would hold keys while they wait. */
const NOT_QUEUED = ['select', 'auth', 'hello', 'wait']

const versionOf = (entry: KeyEntry | undefined) => entry?.version

export class RedisTransaction {
  readonly #caller: Caller
  #state: 'idle' | 'queueing' | 'spoilt' = 'idle'
  #queue: Request[] = []
  #watched: { readonly key: Key; readonly version: string | undefined }[] = []
  #bytes = 0

  constructor(caller: Caller) {
    this.#caller = caller
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Makes the next `EXEC` fail, because a command could not be queued. */
  markFailed(): void {
    if (this.#state === 'queueing') this.#state = 'spoilt'
  }

  /** Queues a request if a transaction is open, and returns the request to run now. */
  offer(request: Request): Request {
    if (this.#state === 'idle' || request.name === 'quit') return request
    if (NOT_QUEUED.includes(request.name)) refuse('Command not allowed inside a transaction')
    this.#reserve(OVERHEAD_BYTES + request.bytes)
    this.#queue.push(request)
    return answered(request.name, '+QUEUED\r\n')
  }

  /** Handles MULTI, EXEC, DISCARD, WATCH and UNWATCH. */
  control(call: RedisCall, bytes: number): Request {
    const { name } = call
    const isOpen = this.#state !== 'idle'
    const ok = answered(name, OK.printed)
    // These errors leave an open transaction intact.
    const misplaced = (why: string): Request => ({ ...ok, run: () => refuse(why) })
    switch (name) {
      case 'multi':
        if (isOpen) return misplaced('MULTI calls can not be nested')
        this.#state = 'queueing'
        return ok
      case 'watch':
        return isOpen ? misplaced('WATCH inside MULTI is not allowed') : this.#watch(call, bytes)
      case 'exec':
        return isOpen ? this.#exec(call) : misplaced('EXEC without MULTI')
      case 'discard':
        if (!isOpen) return misplaced('DISCARD without MULTI')
        break
      default:
        if (isOpen) return this.offer(ok)
    }
    this.#reset()
    return ok
  }

  #reserve(bytes: number): void {
    checkCommandSize(this.#bytes + bytes, this.#caller)
    this.#bytes += bytes
  }

  #reset(): void {
    this.#state = 'idle'
    this.#queue = []
    this.#watched = []
    this.#bytes = 0
  }

  #watch({ name, all, keys }: RedisCall, bytes: number): Request {
    this.#reserve(bytes + all.length * OVERHEAD_BYTES)
    const run = async () => {
      for (const key of all) this.#watched.push({ key, version: await keys.peek(key, versionOf) })
      return OK.printed
    }
    return { name, bytes, keys: all, isBarrier: true, run }
  }

  #exec({ name, keys, settings }: RedisCall): Request {
    const [state, queue, watched, bytes] = [this.#state, this.#queue, this.#watched, this.#bytes]
    this.#reset()
    if (state === 'spoilt') refuse('Transaction discarded because of previous errors.', 'EXECABORT')
    const run = async (): Promise<Bytes> => {
      for (const { key, version } of watched)
        if ((await keys.peek(key, versionOf)) !== version) return settings.version === 3 ? '_\r\n' : '*-1\r\n'
      const counted = replyMeter(this.#caller)
      const replies = await keys.transact(() =>
        mapSerially(queue, async (request) => {
          try {
            const reply = await request.run()
            // A successful write is always reported as such, even beyond the reply limit.
            return /^[+:]/.test(reply) ? reply : counted(reply)
          } catch (error) {
            return this.#caller.failed(error)
          }
        }),
      )
      return `*${replies.length}\r\n${replies.join('')}`
    }
    return {
      name,
      bytes,
      keys: [...watched.map(({ key }) => key), ...queue.flatMap((each) => each.keys)],
      isBarrier: true,
      run,
    }
  }
}
