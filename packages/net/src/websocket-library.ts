/**
 * Loads the ws package. Bun substitutes its own class for `ws`, which hides the underlying socket, and the limits
 * before authentication need that socket. On Bun, the real package is therefore loaded by its path.
 */
import { tryOrUndefined } from '@sojourn/core/internal'
import { WebSocket, WebSocketServer } from 'ws'

const imported = { WebSocket, WebSocketServer }

const loadByPath = (): typeof imported | undefined => {
  const load = process.getBuiltinModule('node:module').createRequire(import.meta.url)
  // A bundle has no such file. It can contain only a client, for which Bun's class is enough.
  return tryOrUndefined(() => load(load.resolve('ws/package.json').replace(/package\.json$/, 'index.js')))
}

export const loadWs = (): typeof imported => (process.versions.bun && loadByPath()) || imported
