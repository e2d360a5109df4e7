/**
 * The Redis protocol of a listener. It looks up each parsed command, checks its arity and scope, and turns it into a
 * request for the connection to run, or queues it in an open transaction.
 */
import { andThen } from '@sojourn/core/internal'
import { answered, type Caller, type Dialogue, type Request } from '../dialogue.js'
import type { Input } from '../input.js'
import { type Key, keyOf } from '../keyspace/entry.js'
import type { Bytes } from '../keyspace/values.js'
import {
  type ConnectionSettings,
  type KeyRange,
  type RedisCall,
  type RedisCommand,
  type Signature,
  shown,
  wrongArity,
} from './command.js'
import { COMMANDS } from './commands.js'
import { Parser } from './parser.js'
import { print, printError, type RespReply, refuse } from './replies.js'
import { RedisTransaction } from './transaction.js'

const unknown = ([name, ...args]: readonly Bytes[]): never =>
  refuse(
    `unknown command '${shown(name!)}', with args beginning with: ${shown(args.map((arg) => `'${arg}' `).join(''))}`,
  )

const keysIn = (words: readonly Bytes[], [first, last, step]: KeyRange, db: number): Key[] => {
  const keys: Key[] = []
  for (let at = first; at < words.length && (last < 0 || at <= last); at += step) keys.push(keyOf(db, words[at]!))
  return keys
}

/**
 * Speaks Redis's protocols RESP2 and RESP3.
 * @example new ProtocolListener({ name: 'redis', dialogue: RedisDialogue, keyspace, tokens })
 */
export class RedisDialogue implements Dialogue {
  readonly printError = printError
  readonly #caller: Caller
  readonly #parser: Parser
  readonly #transaction: RedisTransaction
  readonly #settings: ConnectionSettings = { version: 2, db: 0, name: null }
  readonly #print = (reply: RespReply) => print(reply, this.#settings.version)

  constructor(caller: Caller) {
    this.#caller = caller
    this.#parser = new Parser(caller)
    this.#transaction = new RedisTransaction(caller)
  }

  get isPartial(): boolean {
    return this.#parser.isPartial
  }

  get heldBytes(): number {
    return this.#transaction.bytes + (this.isPartial ? this.#parser.bytes : 0)
  }

  next(input: Input): Request | undefined {
    const words = this.#parser.next(input)
    if (words === undefined) return undefined
    const name = words[0]!.toLowerCase()
    const command = COMMANDS.get(name)
    try {
      return this.#request(name, command ?? unknown(words), words)
    } catch (error) {
      this.#transaction.markFailed()
      return answered(command ? name : 'unknown', this.#caller.failed(error))
    }
  }

  #request(name: string, command: RedisCommand | Signature, words: readonly Bytes[]): Request {
    const { arity, scope, keyCountAt: at } = command
    const range: KeyRange | undefined = at ? [at + 1, at + Math.max(0, Number(words[at]) || 0), 1] : command.range
    const caller = this.#caller
    const settings = this.#settings
    const { bytes } = this.#parser
    if (arity < 0 ? words.length < -arity : words.length !== arity) wrongArity(name)
    if (scope) caller.need(scope)
    const all = range ? keysIn(words, range, settings.db) : []
    const call: RedisCall = { name, args: words.slice(1), all, key: all[0]!, keys: caller.keys, caller, settings }
    if (!('run' in command)) return this.#transaction.control(call, bytes)
    const run = () => andThen(command.run(call), this.#print)
    // Replies with many values can be large, so a connection builds one at a time.
    return this.#transaction.offer({ name, bytes, keys: all, isBarrier: all.length !== 1 || name === 'hmget', run })
  }
}
