import { ServerResponse } from 'node:http'

const HANDLER_MS = 400

const cell = new Int32Array(new SharedArrayBuffer(4))
let isSlow = false
process.on('SIGHUP', () => {
  isSlow = !isSlow
})

// Express's `res.json` and `res.send` set this header once, while the handler runs.
ServerResponse.prototype.setHeader = new Proxy(ServerResponse.prototype.setHeader, {
  apply(setHeader, response: ServerResponse, args) {
    if (isSlow && args[0] === 'Content-Length' && response.req.url !== '/health') Atomics.wait(cell, 0, 0, HANDLER_MS)
    return Reflect.apply(setHeader, response, args)
  },
})
