/**
 * Redis transactions (`MULTI`, `EXEC` and `WATCH`) for one connection. `EXEC` becomes a single request that holds all
 * the transaction's keys, so no other command on this server can interleave with it.
 */
import {
  type Caller,
  checkCommandSize,
  createReplyLimiter,
  mapSerially,
  type Request,
  readTogether,
  requestWithReply,
} from '../dialogue.js'
import type { Key, KeyEntry } from '../keyspace/entry.js'
import type { ByteString } from '../keyspace/values.js'
import type { RedisCall } from './command.js'
import { OK, refuse } from './replies.js'

/** The estimated memory of a queued command or a watched key, without its arguments. */
const OVERHEAD_BYTES = 256
/** Commands that would change the keys or scopes of queued commands, or would hold keys while they wait. */
const FORBIDDEN_IN_TRANSACTION = ['select', 'auth', 'hello', 'wait']

const versionOf = (entry: KeyEntry | undefined) => entry?.version

export class RedisTransaction {
  readonly #caller: Caller
  /** `spoilt` is an open transaction in which a command could not be queued. */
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
  queueOrPass(request: Request): Request {
    if (this.#state === 'idle' || request.name === 'quit') return request
    if (FORBIDDEN_IN_TRANSACTION.includes(request.name)) refuse('Command not allowed inside a transaction')
    this.#reserve(OVERHEAD_BYTES + request.bytes)
    this.#queue.push(request)
    return requestWithReply(request.name, '+QUEUED\r\n')
  }

  handleControlCommand(call: RedisCall, bytes: number): Request {
    const { name } = call
    const isOpen = this.#state !== 'idle'
    const ok = requestWithReply(name, OK.printed)
    // These errors leave an open transaction intact.
    const errorRequest = (message: string): Request => ({ ...ok, run: () => refuse(message) })
    switch (name) {
      case 'multi':
        if (isOpen) return errorRequest('MULTI calls can not be nested')
        this.#state = 'queueing'
        return ok
      case 'watch':
        return isOpen ? errorRequest('WATCH inside MULTI is not allowed') : this.#watch(call, bytes)
      case 'exec':
        return isOpen ? this.#exec(call) : errorRequest('EXEC without MULTI')
      case 'discard':
        if (!isOpen) return errorRequest('DISCARD without MULTI')
        break
      default:
        if (isOpen) return this.queueOrPass(ok)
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

  #watch({ name, allKeys, keys }: RedisCall, bytes: number): Request {
    this.#reserve(bytes + allKeys.length * OVERHEAD_BYTES)
    const run = async () => {
      const versions = await readTogether(allKeys, (key) => keys.peek(key, versionOf))
      for (const [index, key] of allKeys.entries()) this.#watched.push({ key, version: versions[index] })
      return OK.printed
    }
    return { name, bytes, keys: allKeys, isBarrier: true, run }
  }

  #exec({ name, keys, settings }: RedisCall): Request {
    const state = this.#state
    const queue = this.#queue
    const watched = this.#watched
    const bytes = this.#bytes
    this.#reset()
    if (state === 'spoilt') refuse('Transaction discarded because of previous errors.', 'EXECABORT')
    const run = async (): Promise<ByteString> => {
      // A watched key that has changed aborts the transaction, with a null reply.
      for (const { key, version } of watched)
        if ((await keys.peek(key, versionOf)) !== version) return settings.version === 3 ? '_\r\n' : '*-1\r\n'
      const limitReply = createReplyLimiter(this.#caller)
      const replies = await keys.transact(() =>
        mapSerially(queue, async (request) => {
          try {
            const reply = await request.run()
            // A successful write is always reported as such, even beyond the reply limit.
            return /^[+:]/.test(reply) ? reply : limitReply(reply)
          } catch (error) {
            return this.#caller.reportError(error)
          }
        }),
      )
      return `*${replies.length}\r\n${replies.join('')}`
    }
    return {
      name,
      bytes,
      keys: [...watched.map(({ key }) => key), ...queue.flatMap((request) => request.keys)],
      isBarrier: true,
      run,
    }
  }
}
