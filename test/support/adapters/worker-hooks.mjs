// Loaded before an app that runs in several processes: it listens on the test's port, and each answer names its process.
import { Server } from 'node:http'

const { listen, emit } = Server.prototype
Server.prototype.listen = function mapped(_port, ...rest) {
  // Tests keep a connection to each process, and may be slow to use it.
  this.keepAliveTimeout = 0
  return listen.call(this, Number(process.env.TEST_PORT ?? 0), ...rest)
}
Server.prototype.emit = function named(event, ...values) {
  if (event === 'request') values[1].setHeader('x-process', process.pid)
  return emit.call(this, event, ...values)
}
