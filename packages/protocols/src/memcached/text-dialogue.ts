/** Parses the lines of Memcached's text and meta protocols into requests. `text.ts` and `meta.ts` have the commands. */
import { messageOf, type SojournError } from '@sojourn/core/internal'
import {
  answered,
  type Caller,
  checkCommandSize,
  type Dialogue,
  oneLine,
  PART_BYTES,
  type Request,
  refuseHttp,
} from '../dialogue.js'
import type { Input } from '../input.js'
import { type Bytes, bytesOf } from '../keyspace/values.js'
import { BAD_FORMAT, type MemcachedCommand, refuse, unsignedIn } from './items.js'
import { keyNamed, tokenRemover } from './key-names.js'
import { META_COMMANDS } from './meta.js'
import { TEXT_COMMANDS } from './text.js'

export const COMMANDS: ReadonlyMap<string, MemcachedCommand> = new Map(
  Object.entries({ ...TEXT_COMMANDS, ...META_COMMANDS }),
)

const CLIENT_ERRORS = ['TOKEN_REFUSED', 'SCOPE_REFUSED', 'FRAME_INVALID', 'INVALID_DATA']

/** The parsed first line of a command. */
interface Head {
  readonly name: string
  readonly command: MemcachedCommand
  readonly args: readonly Bytes[]
  readonly names: readonly Bytes[]
  readonly isQuiet: boolean
  /** The length of the value, if one follows. */
  readonly length: number | undefined
  readonly bytes: number
}

export class TextDialogue implements Dialogue {
  readonly #caller: Caller
  #head: Head | undefined
  readonly #withoutToken: (name: Bytes) => Bytes

  constructor(caller: Caller) {
    this.#caller = caller
    this.#withoutToken = tokenRemover(caller)
  }

  get isPartial(): boolean {
    return this.#head !== undefined
  }

  get heldBytes(): number {
    return this.#head?.bytes ?? 0
  }

  printError(error: SojournError | undefined): Bytes {
    if (error === undefined) return 'SERVER_ERROR internal error; see the log of the server\r\n'
    if (error.code === 'COMMAND_REFUSED') return `CLIENT_ERROR ${messageOf(error)}\r\n`
    // Clients match this exact text.
    if (error.code === 'SESSION_TOO_LARGE') return 'SERVER_ERROR object too large for cache\r\n'
    return `${CLIENT_ERRORS.includes(error.code) ? 'CLIENT' : 'SERVER'}_ERROR ${oneLine(bytesOf(error.message))}\r\n`
  }

  next(input: Input): Request | undefined {
    if (this.#head === undefined) {
      const line = input.line(this.#caller.maxCommandBytes)
      if (line === undefined) return undefined
      this.#head = this.#parse(line)
      if (this.#head === undefined) return answered('unknown', 'ERROR\r\n')
    }
    const head = this.#head
    const value = head.length === undefined ? '' : input.block(head.length)
    if (value === undefined) return undefined
    this.#head = undefined
    try {
      return this.#request(head, value)
    } catch (error) {
      return answered(head.name, this.#failed(head, error))
    }
  }

  /** @throws if the value's length is unknown. That closes the connection, or the value would be run as commands. */
  #parse(line: Bytes): Head | undefined {
    refuseHttp(line)
    const [name = '', ...args] = line.split(' ').filter((word) => word !== '')
    const command = COMMANDS.get(name)
    if (command === undefined) return undefined
    const { arity, range, lengthAt, takesNoreply = false } = command
    const isQuiet = takesNoreply && args.length > arity[0] && args.at(-1) === 'noreply'
    if (isQuiet) args.pop()
    if (args.length < arity[0] || args.length > arity[1]) return lengthAt === undefined ? undefined : refuse(BAD_FORMAT)
    const length = lengthAt === undefined ? undefined : Number(unsignedIn(args[lengthAt]!, 64))
    const isBase64 = name in META_COMMANDS && args.includes('b', 1)
    const names = args
      .slice(...range)
      .map((key) => this.#withoutToken(isBase64 ? Buffer.from(key, 'base64').toString('latin1') : key))
    const bytes = line.length + args.length * PART_BYTES
    checkCommandSize(bytes + (length ?? 0), this.#caller)
    return { name, command, args, names, isQuiet, length, bytes }
  }

  #request(head: Head, value: Bytes): Request {
    const { name, command, args, names, isQuiet, bytes } = head
    const caller = this.#caller
    // As with `memcached --auth-file`, the value of the first `set` is a user name and a password (the token).
    if (name === 'set' && !caller.isAuthenticated) {
      caller.authenticate(value.slice(value.indexOf(' ') + 1))
      return answered(name, isQuiet ? '' : 'STORED\r\n')
    }
    if (command.scope) caller.need(command.scope)
    const all = names.map(keyNamed)
    const run = async () => {
      try {
        const reply = await command.run({ args, value, all, key: all[0]!, keys: caller.keys, caller })
        return isQuiet || reply === undefined ? '' : `${reply}\r\n`
      } catch (error) {
        return this.#failed(head, error)
      }
    }
    return { name, bytes: bytes + value.length, keys: all, isBarrier: all.length !== 1, run }
  }

  /** Sends no error after `noreply`, because the client would take it for the reply to its next command. */
  #failed({ isQuiet }: Head, error: unknown): Bytes {
    const reply = this.#caller.failed(error)
    return isQuiet ? '' : reply
  }
}
