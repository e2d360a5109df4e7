/**
 * Runs in the namespace of a test's private network, and carries TCP connections into it and out of it. A message from
 * the test either brings a listener of the test's own network, whose connections go to a machine, or asks for a listener
 * in here, whose connections go to a Unix socket.
 */
import { connect, createServer } from 'node:net'

/** The open sockets to each machine, by its address. */
const socketsByHost = new Map()

const forwardTo = (target) => (incoming) => {
  const outgoing = connect({ ...target, noDelay: true })
  const sockets = socketsByHost.getOrInsert(target.host, new Set()).add(outgoing)
  for (const [from, to] of [
    [incoming.setNoDelay(), outgoing],
    [outgoing, incoming],
  ])
    from.on('error', () => to.destroy()).pipe(to)
  outgoing.on('close', () => sockets.delete(outgoing))
}

process.on('message', ({ target, listen, cutHost }, listener) => {
  const done = () => process.send('done')
  if (listen) return createServer(forwardTo(target)).listen(listen, done)
  if (listener) listener.on('connection', forwardTo(target))
  else for (const socket of socketsByHost.get(cutHost) ?? []) socket.destroy(new Error('the machine has lost power'))
  done()
})
process.on('disconnect', () => process.exit())
process.send('ready')
