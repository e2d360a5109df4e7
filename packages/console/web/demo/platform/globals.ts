/** Installs the Node.js globals that the replica and the simulator use. Import this file before them. */
import { Buffer } from './buffer.js'

// `setImmediate` is built on messages. Each is a task, so promises settle in between, and they have no minimum delay.
const { port1, port2 } = new MessageChannel()
const immediates: (() => void)[] = []
port1.onmessage = () => immediates.shift()!()

Object.assign(globalThis, {
  Buffer,
  setImmediate(callback: () => void) {
    immediates.push(callback)
    port2.postMessage(undefined)
  },
})
