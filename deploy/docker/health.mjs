// The health check of the images. It exits with 0 if HEALTH_URL answers 200, by default the server's /livez.
// It does not verify certificates, because they name the host as other machines know it.
import { get as getPlain } from 'node:http'
import { get as getSecure } from 'node:https'

const TIMEOUT_MS = 4_000

const check = (url) =>
  new Promise((resolve, reject) => {
    const get = new URL(url).protocol === 'https:' ? getSecure : getPlain
    const request = get(url, { timeout: TIMEOUT_MS, rejectUnauthorized: false }, (response) => {
      response.resume()
      if (response.statusCode === 200) resolve()
      else reject(new Error(`${url} answers ${response.statusCode}`))
    })
    request.on('timeout', () => request.destroy(new Error('silent')))
    request.on('error', (cause) => reject(new Error(`${url}: ${cause.message}`, { cause })))
  })

// A configuration file can set `admin.tls`, so the environment does not tell which protocol the port speaks. HTTPS comes
// first, because a server with TLS would log each plain request as a failed handshake.
const checkServer = (address) =>
  check(`https://${address}`).catch((error) => {
    // A server that demands a client certificate has answered, so it is alive.
    if (error.cause?.code === 'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED') return
    if (/^(EPROTO|ECONNRESET|ERR_SSL_)/.test(error.cause?.code)) return check(`http://${address}`)
    throw error
  })

const { HEALTH_URL, SOJOURN_ADMIN_PORT } = process.env
try {
  await (HEALTH_URL ? check(HEALTH_URL) : checkServer(`127.0.0.1:${SOJOURN_ADMIN_PORT || 7402}/livez`))
} catch ({ message }) {
  console.error(message)
  process.exitCode = 1
}
