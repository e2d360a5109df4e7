/** Reads accepted TCP sockets through one buffer. */
import type { Socket } from 'node:net'

const READ_BYTES = 64 * 1024

/** The parts of a socket behind the option `onread`. */
interface Internals {
  readonly _handle?: { useUserBuffer?(buffer: Uint8Array): void } | null
  [slot: symbol]: unknown
}

let shared: Buffer | undefined

/**
 * Like `socket.on('data', listener)` for the only reader of a socket that was accepted in this turn. Chunks may be in
 * pooled memory.
 *
 * Node.js allocates 64 kB for each read, which costs 5 % of a small request. Its remedy, the option `onread`, exists
 * only for outgoing sockets, so this sets the option's fields. Where it does not find them, the event remains.
 * @returns true if the shared buffer is used
 */
export const onChunks = (socket: Socket, listener: (chunk: Buffer) => void): boolean => {
  socket.on('data', listener)
  const internals = socket as unknown as Internals
  const symbols = Object.getOwnPropertySymbols(socket)
  const [buffer, callback] = ['kBuffer', 'kBufferCb'].map((name) =>
    symbols.find((symbol) => symbol.description === name && internals[symbol] === null),
  )
  const { _handle: handle } = internals
  if (!buffer || !callback || !handle?.useUserBuffer || 'encrypted' in socket || socket.readableLength > 0) return false
  shared ??= Buffer.allocUnsafeSlow(READ_BYTES)
  const memory = shared
  internals[buffer] = memory
  internals[callback] = (length: number) => {
    const chunk = Buffer.allocUnsafe(length)
    memory.copy(chunk, 0, 0, length)
    listener(chunk)
  }
  handle.useUserBuffer(memory)
  return true
}
