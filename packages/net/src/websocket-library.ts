/**
 * The package ws. Bun answers its name with a class that hides the socket, without which no limit holds before
 * authentication. So there, the package is loaded by its path.
 */
import { WebSocket, WebSocketServer } from 'ws'

interface Library {
  readonly WebSocket: typeof WebSocket
  readonly WebSocketServer: typeof WebSocketServer
}

const byPath = (): Library | undefined => {
  const load = process.getBuiltinModule('node:module').createRequire(import.meta.url)
  try {
    return load(load.resolve('ws/package.json').replace(/package\.json$/, 'index.js'))
  } catch {
    // A bundle has no such file. It can only hold a client, for which Bun's class is enough.
    return undefined
  }
}

export const ws = (): Library => (process.versions.bun && byPath()) || { WebSocket, WebSocketServer }
