/** Clients with TLS from their token: what the network sees, which servers they accept, and how a mismatch is reported. */
import { hash, hkdfSync } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { type AddressInfo, connect as connectTcp } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createServer as createTlsServer } from 'node:tls'
import { type ClientOptions, connect, openClient } from '@sojourn/client'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { overheard } from '#support/hostile/wire-tap.js'
import { commandHere } from '#support/processes/command-here.js'
import { CertificateDirectory, type TlsPaths } from '#support/regions/certificates.js'
import { openProxy } from '#support/regions/proxy.js'
import { Opened } from '#support/regions/serve.js'
import { type StartOptions, startServer, TOKENS } from '#support/regions/servers.js'
import { until } from '#support/until.js'

const MARKER = 'the marker of what is secret'
const token = TOKENS.write

let certificates: CertificateDirectory
let files: TlsPaths
const opened = new Opened()
beforeAll(async () => {
  certificates = await CertificateDirectory.open()
  files = await certificates.issue('any')
})
afterEach(() => opened.close())
afterAll(() => certificates[Symbol.asyncDispose]())

/** Spells a loopback address so that a client takes it for another machine. */
const elsewhere = (url: string): string => url.replace('127.0.0.1', '[::ffff:127.0.0.1]')

/** Starts a server, behind a proxy that records the traffic. */
const serve = async ({ flags, env }: StartOptions = {}) => {
  const server = await startServer('eu', ':memory:', { flags: { 'clients.port': '0', ...flags }, env: { ...env } })
  opened.add({ close: () => server.stop() })
  const address = await until(() => server.status().listeners.clients, 'the port of clients')
  const proxy = opened.add(await openProxy(address))
  const recorded = proxy.record()
  return { server, address, url: elsewhere(proxy.url), localUrl: proxy.url, traffic: () => overheard(recorded()) }
}

/** Returns the reason for which a client's first connection fails. */
const refusalOf = (options: ClientOptions) =>
  new Promise<string | undefined>((resolve) => {
    const linkChanged = ({ why }: { why?: string }) => resolve(why)
    opened.add(openClient({ token, connection: { timeout: '1m' }, ...options, linkChanged }))
  })

describe('[TLS-9] the network', () => {
  it('sees neither the token nor a session at ws:// of another machine, without any certificate', async () => {
    const { url, traffic } = await serve()
    const client = await opened.connect({ url, token })
    const { id } = await client.create({ note: MARKER })
    expect((await client.get(id))!.data).toEqual({ note: MARKER })
    expect([token, MARKER, 'HTTP/1.1'].filter((text) => traffic().includes(text))).toEqual([])
  })

  it('sees them with `tls: false`, and on this machine', async () => {
    for (const isLocal of [false, true]) {
      const { url, localUrl, traffic } = await serve()
      const client = await opened.connect(isLocal ? { url: localUrl, token } : { url, token, tls: false })
      await client.create({ note: MARKER })
      expect([token, MARKER].filter((text) => !traffic().includes(text))).toEqual([])
    }
  })

  it('cannot force a plain connection, as a server without TLS shows', async () => {
    const { proxy } = await opened.serve()
    const recorded = proxy.record()
    expect(await refusalOf({ url: elsewhere(proxy.url) })).toMatch(/^LINK_TLS: .*Upgrade it.*`tls: false`/)
    expect(overheard(recorded()).includes(token)).toBe(false)
  })

  it('is not used at all by a client that cannot encrypt, unless that has set `tls: false`', async () => {
    const { url, traffic } = await serve({ flags: { 'clients.dangerouslyAllowAnyone': 'true' } })
    const http = url.replace('ws:', 'http:')
    const refused = (option: string) => ({ code: 'INVALID_OPTION', option, message: expect.stringMatching(/tls: f/) })
    await expect(connect({ url })).rejects.toMatchObject(refused('token'))
    await expect(connect({ url: http, token })).rejects.toMatchObject(refused('url'))
    expect(traffic()).toHaveLength(0)
    expect(await (await opened.connect({ url, tls: false })).count()).toBe(0)
    expect(await opened.add(await connect({ url: http, token, tls: false, timeout: '1m' })).count()).toBe(0)
  })
})

describe('the key of a token', () => {
  it.each([
    ['the token', token, token],
    ['its hash', `sha256:${hash('sha256', token)}`, token],
    ['its hash, and the client has read a file', `sha256:${hash('sha256', token)}`, `${token}\n`],
    ['the hash of that whole file', `sha256:${hash('sha256', `${token}\n`)}`, `${token}\n`],
  ])('works if the server has %s', async (_, entry, presented) => {
    const { url } = await serve({ env: { SOJOURN_TOKENS: `ops:admin:${TOKENS.admin} shop:write:${entry}` } })
    expect(await (await opened.connect({ url, token: presented })).count()).toBe(0)
  })

  it.each(['an-unknown-token-of-the-tests', 'an-unknown-token-of-the-tests\n'])(
    'is refused at once with TOKEN_REFUSED, counted and logged, if the server does not know %j',
    async (unknown) => {
      const { server, url } = await serve()
      await expect(opened.connect({ url, token: unknown, connectTimeout: '10m' })).rejects.toThrow(
        /^TOKEN_REFUSED: the server does not know the token/,
      )
      expect(server.status().clients!.totals.refused.TOKEN_REFUSED).toBeGreaterThanOrEqual(1)
      await until(() => server.log.join().includes('a token that this server does not know'), 'the line in the log')
    },
  )

  it.each([
    ['16 hex digits', '0123456789abcdef', true],
    ['31 hex digits', 'a'.repeat(31), true],
    ['32 hex digits', 'a'.repeat(32), false],
    ['a few words', 'the-token-of-the-shop', true],
    ['21 characters of Base64', 'aZ'.padEnd(21, '7'), true],
    ['22 characters of Base64', 'aZ'.padEnd(22, '7'), false],
    ['a hash', `sha256:${hash('sha256', 'short')}`, false],
  ])('a server that starts with %s as a token (%s) calls it too short: %s', async (_, entry, isShort) => {
    const { server } = await serve({ env: { SOJOURN_TOKENS: `ops:admin:${'b'.repeat(64)} shop:write:${entry}` } })
    const lines = server.log.filter((line) => line.includes('too short to be a TLS key'))
    expect(lines).toEqual(isShort ? [expect.stringContaining('for shop ')] : [])
    expect(server.log.join()).not.toContain(entry)
  })

  it.each([
    ['ws', `\uFEFF${token}\r\n`, /byte-order mark/],
    ['http', `\uFEFF${token}`, /byte-order mark/],
    ['ws', `${token} `, /white space/],
    ['http', ` ${token}`, /white space/],
  ])('a client for %s:// names the invisible mistake in the token %j', async (scheme, mistyped, cause) => {
    const { localUrl } = await serve()
    await expect(connect({ url: localUrl.replace('ws', scheme), token: mistyped })).rejects.toThrow(cause)
  })

  it('follows the tokens file without a restart', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'sojourn-tokens-'))
    onTestFinished(() => rm(directory, { recursive: true }))
    const tokensFile = join(directory, 'tokens')
    await writeFile(tokensFile, `shop:write:${token}`)
    const { server, url } = await serve({ flags: { tokensFile }, env: { SOJOURN_TOKENS: undefined } })
    await opened.connect({ url, token })
    await writeFile(tokensFile, `shop:write:${TOKENS.admin}`)
    server.reload()
    expect(await (await opened.connect({ url, token: TOKENS.admin })).count()).toBe(0)
    expect(await refusalOf({ url })).toMatch(/^TOKEN_REFUSED/)
  })
})

describe('certificates', () => {
  it('a client verifies a proxy that ends TLS by its certificate', async () => {
    const { address } = await serve()
    const pem = { cert: readFileSync(files.certFile), key: readFileSync(files.keyFile) }
    const proxy = createTlsServer(pem, (socket) => {
      const upstream = connectTcp(address).on('error', () => socket.destroy())
      socket.on('error', () => upstream.destroy())
      socket.pipe(upstream).pipe(socket)
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    opened.add({ close: async () => proxy.close() })
    const url = `wss://127.0.0.1:${(proxy.address() as AddressInfo).port}`
    expect(await refusalOf({ url })).toMatch(/certificate/)
    expect(await (await opened.connect({ url, token, tls: { ca: readFileSync(files.caFile) } })).count()).toBe(0)
  })

  it('[TLS-9] wss:// accepts no server without a certificate, shows nothing of the token, and names ws://', async () => {
    const { url, localUrl, traffic } = await serve()
    const remedy = /^LINK_TLS: .*needs a certificate.* ws:\/\//
    for (const address of [url, localUrl])
      for (const options of [{}, { token: undefined }, { tls: { ca: readFileSync(files.caFile) } }])
        expect(await refusalOf({ url: address.replace('ws:', 'wss:'), ...options })).toMatch(remedy)
    const identity = hkdfSync('sha256', hash('sha256', token, 'buffer'), 'sojourn client tls', 'identity', 8)
    const showsIdentity = () => traffic().includes(Buffer.from(identity).toString('hex'))
    expect(showsIdentity()).toBe(false)
    await opened.connect({ url, token })
    expect(showsIdentity()).toBe(true)
  })

  it('[TLS-9] ws:// refuses certificates, except on this machine beside a wss:// address', async () => {
    const { url, localUrl } = await serve()
    const ca = readFileSync(files.caFile)
    const secure = url.replace('ws:', 'wss:')
    for (const urls of [[url], [localUrl], [secure, url]])
      await expect(connect({ urls, token, tls: { ca } })).rejects.toThrow(/^INVALID_OPTION: tls\.ca.* wss:\/\//)
    await expect(connect({ url, token, tls: { cert: ca } })).rejects.toMatchObject({ option: 'tls.cert' })
    await expect(connect({ url, token, tls: { key: ca } })).rejects.toMatchObject({ option: 'tls.key' })
    expect(await (await opened.connect({ urls: [localUrl, secure], token, tls: { ca } })).count()).toBe(0)
  })

  it('a server with a certificate accepts no key, and the client is told to use wss://', async () => {
    const { url } = await serve({
      flags: { 'clients.tls.certFile': files.certFile, 'clients.tls.keyFile': files.keyFile },
    })
    expect(await refusalOf({ url })).toMatch(/^LINK_TLS: .*certificate.*wss:\/\//)
  })
})

it('a command encrypts its connection, too, unless it is given --plain', async () => {
  const { url, traffic } = await serve()
  const importNothing = (flags: string[], env = { SOJOURN_TOKEN: token }) =>
    commandHere(['import', 'jsonl', '/dev/null', '--url', url, ...flags], env)
  expect((await importNothing([], { SOJOURN_TOKEN: '' })).stderr).toMatch(/needs a token\. Set SOJOURN_TOKEN/)
  expect((await importNothing(['--ca-file', files.caFile])).stderr).toMatch(/--ca-file.* wss:/)
  expect(await importNothing([])).toMatchObject({ code: 0 })
  expect(traffic().includes(token)).toBe(false)
  expect(await importNothing(['--plain'])).toMatchObject({ code: 0 })
  expect(traffic().includes(token)).toBe(true)
})
