/** Files that change while a server runs. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { startServer } from '#support/regions/servers.js'

afterEach(closeOpened)

it('a server keeps the previous tokens while the tokens file is briefly empty', async () => {
  const directory = await temporary()
  const tokensFile = join(directory, 'tokens')
  const [token, next] = ['an-admin-token-of-the-tests', 'the-next-admin-token-of-the-tests']
  await writeFile(tokensFile, `ops:admin:${token}`)
  const server = await startServer('eu', ':memory:', { flags: { tokensFile }, env: { SOJOURN_TOKENS: '' } })
  const statusWith = async (token: string) => {
    const body = { call: 'get', id: 'of-nobody' }
    return (await server.ask('/session', { token, body })).status
  }
  try {
    for (const text of ['', '# being written\n']) {
      await writeFile(tokensFile, text)
      server.reload()
      expect(await statusWith(token)).toBe(200)
    }
    expect(server.log.filter((line) => line.includes('tokensFile holds no token'))).toHaveLength(2)
    await writeFile(tokensFile, `ops:admin:${next}`)
    server.reload()
    expect([await statusWith(token), await statusWith(next)]).toEqual([401, 200])
  } finally {
    await server.stop()
  }
})
