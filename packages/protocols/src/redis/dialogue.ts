/**
 * The Redis protocol of a listener. It looks up each parsed command, checks its arity and scope, and turns it into a
 * request for the connection to run, or queues it in an open transaction.
 */
import { andThen } from '@sojourn/core/internal'
import { type Caller, type Dialogue, type Request, requestWithReply } from '../dialogue.js'
import type { Input } from '../input.js'
import { type Key, keyOf } from '../keyspace/entry.js'
import type { ByteString } from '../keyspace/values.js'
import {
  type CommandSignature,
  type ConnectionSettings,
  type KeyRange,
  type RedisCall,
  type RedisCommand,
  truncateArg,
  wrongArity,
} from './command.js'
import { COMMANDS } from './commands.js'
import { Parser } from './parser.js'
import { encodeError, encodeReply, type RespReply, refuse } from './replies.js'
import { RedisTransaction } from './transaction.js'

const ENCODERS = { 2: (reply: RespReply) => encodeReply(reply, 2), 3: (reply: RespReply) => encodeReply(reply, 3) }

const rejectUnknownCommand = ([name, ...args]: readonly ByteString[]): never =>
  refuse(
    `unknown command '${truncateArg(name!)}', with args beginning with: ${truncateArg(args.map((arg) => `'${arg}' `).join(''))}`,
  )

const extractKeys = (words: readonly ByteString[], [first, last, step]: KeyRange, db: number): Key[] => {
  const keys: Key[] = []
  for (let index = first; index < words.length && (last < 0 || index <= last); index += step)
    keys.push(keyOf(db, words[index]!))
  return keys
}

/**
 * Speaks Redis's protocols RESP2 and RESP3.
 * @example new ProtocolListener({ name: 'redis', dialogue: RedisDialogue, keyspace, tokens })
 */
export class RedisDialogue implements Dialogue {
  readonly formatError = encodeError
  readonly #caller: Caller
  readonly #parser: Parser
  readonly #transaction: RedisTransaction
  readonly #settings: ConnectionSettings = { version: 2, db: 0, name: null }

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
      return this.#createRequest(name, command ?? rejectUnknownCommand(words), words)
    } catch (error) {
      this.#transaction.markFailed()
      return requestWithReply(command ? name : 'unknown', this.#caller.reportError(error))
    }
  }

  #createRequest(name: string, command: RedisCommand | CommandSignature, words: readonly ByteString[]): Request {
    const { arity, scope, keyCountAt } = command
    const range: KeyRange | undefined = keyCountAt
      ? [keyCountAt + 1, keyCountAt + Math.max(0, Number(words[keyCountAt]) || 0), 1]
      : command.range
    const caller = this.#caller
    const settings = this.#settings
    const { bytes } = this.#parser
    if (arity < 0 ? words.length < -arity : words.length !== arity) wrongArity(name)
    if (scope) caller.requireScope(scope)
    const allKeys = range ? extractKeys(words, range, settings.db) : []
    const call: RedisCall = {
      name,
      args: words.slice(1),
      allKeys,
      key: allKeys[0]!,
      keys: caller.keys,
      caller,
      settings,
    }
    if (!('run' in command)) return this.#transaction.handleControlCommand(call, bytes)
    const run = () => {
      const reply = command.run(call)
      // A later `HELLO` may run while a read waits for other regions, and must not change the encoding of its reply.
      return andThen(reply, ENCODERS[settings.version])
    }
    // Replies with many values can be large, so such a command runs alone, as does any command without a key.
    return this.#transaction.queueOrPass({
      name,
      bytes,
      keys: allKeys,
      isBarrier: allKeys.length !== 1 || name === 'hmget',
      isRead: scope === 'read',
      run,
    })
  }
}
