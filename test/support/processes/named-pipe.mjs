/** Checks the passwords of named pipes. On other systems than Windows, their names become sockets in the working directory. */
import { deepStrictEqual } from 'node:assert'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { dialLocally, isListening, listenLocally } from '@sojourn/net'

Object.defineProperty(process, 'platform', { value: 'win32' })
const alive = setInterval(() => {}, 1_000)
const IDLE = { received() {}, drained() {}, closed() {} }

/** Sends a frame as early as it can, and another when the connection is open. Resolves with all that it hears. */
const dial = () =>
  new Promise((resolve) => {
    const heard = []
    const connection = dialLocally(
      'a.sock',
      {
        ...IDLE,
        opened: () => connection.send(Buffer.from('secret')),
        received: (frame) => heard.push(String(frame)),
        closed: () => resolve(heard),
      },
      100,
    )
    connection.send(Buffer.from('early'))
  })

let accepted = 0
const listener = await listenLocally('a.sock', 100, (connection) => {
  accepted++
  connection.send(Buffer.from('hello'))
  return { ...IDLE, received: (frame) => [connection.send(frame), connection.close('done')] }
})
deepStrictEqual(await dial(), ['hello', 'secret'])

// Another user sees the name of the pipe, but not the file.
const text = readFileSync('a.sock', 'utf8')
const [name, , dialers] = text.split(' ')
const pipe = `\\\\.\\pipe\\sojourn-${name}`
for (const guess of ['x', '0'.repeat(32), '0'.repeat(64)]) {
  const stranger = connect(pipe).on('error', () => {})
  stranger.resume().write(guess)
  await new Promise((resolve) => stranger.once('close', resolve))
  deepStrictEqual([stranger.bytesRead, accepted], [0, 1])
}

// A killed process leaves its file, and another user takes the name of its pipe.
await listener.close()
writeFileSync('a.sock', text)
deepStrictEqual(await isListening('a.sock'), false)
let learned = ''
const impostor = createServer((socket) =>
  socket.on('data', (bytes) => {
    learned += bytes
    socket.write(bytes)
  }),
)
await once(impostor.listen(pipe), 'listening')
deepStrictEqual([await dial(), learned], [[], dialers])
impostor.close()
clearInterval(alive)
console.log('passed')
