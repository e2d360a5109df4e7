/** `sojourn backup` against a server that fails after its answer has begun. */
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createAdminClients } from '../../src/admin/admin-client.js'
import { backUp } from '../../src/backup/backup.js'
import { createProcessOutput, outputFor } from '../../src/terminal/output.js'

it('`sojourn backup` reports a lost connection and leaves no file if the stream breaks off', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'sojourn-broken-'))
  const server = createServer((_, response) => response.write('sojourn-backup 1\n', () => response.socket?.end()))
  onTestFinished(() => {
    server.close()
    rmSync(directory, { recursive: true })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const [client] = createAdminClients({ admin: [`127.0.0.1:${(server.address() as AddressInfo).port}`] }, {})

  const options = { file: join(directory, 'eu.backup') }
  const out = outputFor(createProcessOutput({}), { quiet: true })
  await expect(backUp(client, options, out)).rejects.toMatchObject({ code: 'CONNECTION_LOST' })
  expect(readdirSync(directory)).toEqual([])
})
