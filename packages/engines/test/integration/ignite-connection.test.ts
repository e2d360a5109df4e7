/** The Ignite engine, when it connects over TLS to a server that is not Ignite. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { createServer } from 'node:tls'
import { openRegion } from '@sojourn/region'
import { expect, it, onTestFinished } from 'vitest'
import { CertificateDirectory } from '#support/regions/certificates.js'

it.each([
  ['another protocol', Buffer.from('HTTP/1.1 400 Bad Request\r\n'), /Check the port/],
  ['a negative length', Buffer.from('ffffffff', 'hex'), /Check the port/],
  ['a text beyond the end', Buffer.from('0c0000000001000000000009ffffff7f', 'hex'), /malformed/],
])('openRegion fails with a clear error when the Ignite server replies with %s', async (_, answer, says) => {
  await using certificates = await CertificateDirectory.open()
  const { certFile, keyFile, caFile } = await certificates.issue('grid')
  const server = createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) }, (socket) =>
    socket
      .on('error', () => {})
      .resume()
      .write(answer),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const location = `ignites://127.0.0.1:${(server.address() as AddressInfo).port}`
  const options = { region: 'eu', secret: 'a secret of the tests', processes: { host: '127.0.0.1' } }
  await expect(openRegion({ ...options, location })).rejects.toThrow(/certificate/)
  await expect(openRegion({ ...options, location: `${location}?ca=${caFile}` })).rejects.toThrow(says)
})
