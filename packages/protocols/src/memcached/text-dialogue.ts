/** Parses the lines of Memcached's text and meta protocols into requests. `text.ts` has the commands. */
import { messageOf, type SojournError } from '@sojourn/core/internal'
import {
  type Caller,
  checkCommandSize,
  type Dialogue,
  PART_OVERHEAD_BYTES,
  type Request,
  refuseHttp,
  requestWithReply,
  toSingleLine,
} from '../dialogue.js'
import type { Input } from '../input.js'
import { type ByteString, bytesOf } from '../keyspace/values.js'
import { BAD_FORMAT, createTokenStripper, type MemcachedCommand, parseKey, parseUnsigned, refuse } from './items.js'
import { META_COMMANDS, TEXT_COMMANDS } from './text.js'

export const COMMANDS: ReadonlyMap<string, MemcachedCommand> = new Map(
  Object.entries({ ...TEXT_COMMANDS, ...META_COMMANDS }),
)

const CLIENT_ERRORS = ['TOKEN_REFUSED', 'SCOPE_REFUSED', 'FRAME_INVALID', 'INVALID_DATA']

interface CommandLine {
  readonly name: string
  readonly command: MemcachedCommand
  readonly args: readonly ByteString[]
  readonly keyNames: readonly ByteString[]
  readonly isQuiet: boolean
  /** The length of the value, if one follows. */
  readonly length: number | undefined
  readonly bytes: number
}

export class TextDialogue implements Dialogue {
  readonly #caller: Caller
  #commandLine: CommandLine | undefined
  readonly #stripToken: (name: ByteString) => ByteString

  constructor(caller: Caller) {
    this.#caller = caller
    this.#stripToken = createTokenStripper(caller)
  }

  get isPartial(): boolean {
    return this.#commandLine !== undefined
  }

  get heldBytes(): number {
    return this.#commandLine?.bytes ?? 0
  }

  formatError(error: SojournError | undefined): ByteString {
    if (error === undefined) return 'SERVER_ERROR internal error; see the log of the server\r\n'
    if (error.code === 'COMMAND_REFUSED') return `CLIENT_ERROR ${messageOf(error)}\r\n`
    // Clients match this exact text.
    if (error.code === 'SESSION_TOO_LARGE') return 'SERVER_ERROR object too large for cache\r\n'
    return `${CLIENT_ERRORS.includes(error.code) ? 'CLIENT' : 'SERVER'}_ERROR ${toSingleLine(bytesOf(error.message))}\r\n`
  }

  next(input: Input): Request | undefined {
    if (this.#commandLine === undefined) {
      const line = input.readLine(this.#caller.maxCommandBytes)
      if (line === undefined) return undefined
      this.#commandLine = this.#parse(line)
      if (this.#commandLine === undefined) return requestWithReply('unknown', 'ERROR\r\n')
    }
    const commandLine = this.#commandLine
    const value = commandLine.length === undefined ? '' : input.readBlock(commandLine.length)
    if (value === undefined) return undefined
    this.#commandLine = undefined
    try {
      return this.#createRequest(commandLine, value)
    } catch (error) {
      return requestWithReply(commandLine.name, this.#errorReply(commandLine, error))
    }
  }

  /** @throws if the value's length is unknown. That closes the connection, or the value would be run as commands. */
  #parse(line: ByteString): CommandLine | undefined {
    refuseHttp(line)
    const [name = '', ...args] = line.split(' ').filter((word) => word !== '')
    const command = COMMANDS.get(name)
    if (command === undefined) return undefined
    const { arity, keyRange, lengthAt, takesNoreply = false } = command
    const isQuiet = takesNoreply && args.length > arity[0] && args.at(-1) === 'noreply'
    if (isQuiet) args.pop()
    if (args.length < arity[0] || args.length > arity[1]) return lengthAt === undefined ? undefined : refuse(BAD_FORMAT)
    const length = lengthAt === undefined ? undefined : Number(parseUnsigned(args[lengthAt]!, 64))
    const isBase64 = name in META_COMMANDS && args.includes('b', 1)
    const keyNames = args
      .slice(...keyRange)
      .map((key) => this.#stripToken(isBase64 ? Buffer.from(key, 'base64').toString('latin1') : key))
    const bytes = line.length + args.length * PART_OVERHEAD_BYTES
    checkCommandSize(bytes + (length ?? 0), this.#caller)
    return { name, command, args, keyNames, isQuiet, length, bytes }
  }

  #createRequest(commandLine: CommandLine, value: ByteString): Request {
    const { name, command, args, keyNames, isQuiet, bytes } = commandLine
    const caller = this.#caller
    // As with `memcached --auth-file`, the value of the first `set` is a user name and a password (the token).
    if (name === 'set' && !caller.isAuthenticated) {
      caller.authenticate(value.slice(value.indexOf(' ') + 1))
      return requestWithReply(name, isQuiet ? '' : 'STORED\r\n')
    }
    if (command.scope) caller.requireScope(command.scope)
    const allKeys = keyNames.map(parseKey)
    const run = async () => {
      try {
        const reply = await command.run({ args, value, allKeys, key: allKeys[0]!, keys: caller.keys, caller })
        return isQuiet || reply === undefined ? '' : `${reply}\r\n`
      } catch (error) {
        return this.#errorReply(commandLine, error)
      }
    }
    const isRead = command.scope === 'read'
    return { name, bytes: bytes + value.length, keys: allKeys, isBarrier: allKeys.length !== 1, isRead, run }
  }

  /** Sends no error after `noreply`, because the client would take it for the reply to its next command. */
  #errorReply({ isQuiet }: CommandLine, error: unknown): ByteString {
    const reply = this.#caller.reportError(error)
    return isQuiet ? '' : reply
  }
}
