/** Preloaded into a snippet. Makes it listen on free ports, and redirects its connections to those of the test. */
import cluster from 'node:cluster'
import { appendFileSync } from 'node:fs'
import { Server, Socket } from 'node:net'

const ports = JSON.parse(process.env.TEST_PORTS ?? '{}')
// What a snippet runs for is over when it has run, although the test's channel is open.
if (!cluster.isWorker) process.channel?.unref()

const { listen } = Server.prototype
Server.prototype.listen = function mapped(first, ...rest) {
  // Processes of a region find each other by the path of a socket.
  if (first?.path) return listen.call(this, first, ...rest)
  const named = typeof first === 'object' && first !== null ? first.port : first
  this.once('listening', () => {
    const mapped = { named, actual: this.address().port }
    // One script can run several regions, which dial each other.
    ports[named || mapped.actual] ??= mapped.actual
    process.send?.(mapped)
    // Where a shell lies in between, there is no channel to the test.
    if (process.env.TEST_PORTS_FILE) appendFileSync(process.env.TEST_PORTS_FILE, `${JSON.stringify(mapped)}\n`)
  })
  return listen.call(this, typeof first === 'object' && first !== null ? { ...first, port: 0 } : 0, ...rest)
}

const { connect } = Socket.prototype
Socket.prototype.connect = function mapped(...args) {
  // connect(port, host?, callback?)
  if (typeof args[0] === 'number') args.splice(0, typeof args[1] === 'string' ? 2 : 1, { port: args[0] })
  // Node hands on what was normalized: [[options, callback]].
  const options = Array.isArray(args[0]) ? args[0][0] : args[0]
  if (typeof options?.port === 'undefined') return connect.apply(this, args)
  const port = ports[options.port]
  Object.assign(options, { host: '127.0.0.1', port: port ?? 1 })
  return connect.apply(this, args)
}
