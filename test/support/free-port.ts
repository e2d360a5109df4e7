/** A free port of this machine, for a server that is about to start, or for a refused connection. */
export { freePort } from '../nemesis/src/free-port.js'
