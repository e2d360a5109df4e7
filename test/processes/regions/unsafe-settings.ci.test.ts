/** The warning that lists unsafe settings in production. The programs cannot connect to the hosts that they name. */
import { expect, it } from 'vitest'
import { runSnippet } from '#support/pages/snippets.js'
import { ROOT } from '#support/sources.js'

const IMPORTS = `
import { once } from 'node:events'
import { connect, openRegion, openReplica } from 'sojourn'
import { session } from 'sojourn/express'
import { reportPublicCalls } from ${JSON.stringify(`${ROOT}/packages/region/dist/own-address.js`)}
import { reportUnsafeLinks } from ${JSON.stringify(`${ROOT}/packages/replica/dist/secrets.js`)}
const eu = { region: 'eu', location: ':memory:', secret: 'a secret of thirty-two characters' }
const token = 'a token that no server checks'
`

const UNSAFE = `
const peers = { us: 'ws://us.invalid:7101' }
const sessions = await openRegion({ ...eu, secret: 'a short secret of ours', peers })
await connect({ url: 'http://eu.invalid:7401', token })
reportPublicCalls('ws://[2600::1]:7000/moved')
session({ sessions, cookie: { insecureLocalhost: true } })
session({ sessions })
await sessions.close()
`

/** Runs a program, and returns the findings of each warning. */
const warningsOf = async (code: string, NODE_ENV = 'production') => {
  await using program = await runSnippet({ code: IMPORTS + code }, { env: { NODE_ENV } })
  expect(await program.ended(), program.output()).toBe(0)
  expect(program.output()).not.toMatch(/secret of ours|no server checks/)
  return program
    .output()
    .split(/^\(node:\d+\) /m)
    .slice(1)
    .map((warning) => warning.match(/^\[\w+\]|(?<=^- ).*/gm))
}

const findings = (...patterns: RegExp[]) => ['[SOJOURN_UNSAFE]', ...patterns.map((each) => expect.stringMatching(each))]

it('[SAFE-1] one warning lists all unsafe settings, each once and with its remedy', async () => {
  expect(await warningsOf(UNSAFE)).toEqual([
    findings(
      /fewer than 32.*openssl rand/,
      /^Links.*Set tls/,
      /^Calls to a server.*https:/,
      /public address.*processes\.host/,
      /plain HTTP.*url/,
      /not signed.*cookieKeys/,
    ),
  ])
})

it('[SAFE-1] outside production, the only unsafe setting that causes a warning is an insecure cookie', async () => {
  expect(await warningsOf(UNSAFE, 'development')).toEqual([['[SOJOURN_INSECURE_COOKIE]']])
})

it('[SAFE-1] signed cookies, encrypted or local connections and private instances cause no warning about unsafe settings', async () => {
  const code = `
    const peers = { us: 'wss://us.invalid:7101', ap: 'ws://localhost:7101', sa: 'ws://[::1]:7101', af: null }
    const sessions = await openRegion({ ...eu, peers, listen: { port: 0 } })
    await connect({ urls: ['https://eu.invalid:7401', 'http://127.0.0.1:7401'], token })
    for (const host of ['10.0.2.7', '172.20.0.3', '192.168.1.4', '100.64.0.9', '[fdaa::3]', 'app.internal'])
      reportPublicCalls('ws://' + host + ':7000')
    session({ sessions, cookie: { keys: sessions.cookieKeys } })
    await sessions.close()`
  expect(await warningsOf(code)).toEqual([])
})

it('[SAFE-1] a plain listener for links is unsafe, unless wss:// peers show that a proxy ends TLS', async () => {
  const warningsWith = (us: string | null) =>
    warningsOf(`reportUnsafeLinks({ listen: { host: '10.1.0.11', port: 7400 }, peers: ${JSON.stringify({ us })} })
      session({ sessions: await openRegion(eu), signed: true })`)
  expect(await warningsWith('wss://us.invalid/links')).toEqual([])
  expect(await warningsWith(null)).toEqual([findings(/^Links.*Set tls/)])
})

it('[SAFE-1] links with tls.fromSecret are safe, unless a peer has a ws:// address or the option is false', async () => {
  const warningsWith = (fromSecret: boolean, us: string | null) =>
    warningsOf(`reportUnsafeLinks(${JSON.stringify({ listen: { host: '10.1.0.11' }, peers: { us }, tls: { fromSecret } })})
      session({ sessions: await openRegion(eu), signed: true })`)
  const unsafe = [findings(/^Links.*Set tls/)]
  const warnings = [warningsWith(true, null), warningsWith(true, 'ws://us.invalid:7400'), warningsWith(false, null)]
  expect(await Promise.all(warnings)).toEqual([[], unsafe, unsafe])
})

it('[SAFE-2] the warning about unsafe settings appears even before the middleware has opened its sessions', async () => {
  const code = `
    const replica = await openReplica({ ...eu, peers: { us: 'ws://us.invalid:7101' } })
    session({ sessions: () => openRegion(eu), cookie: { keys: [eu.secret], acceptUnsigned: true } })
    const keepAlive = setInterval(() => {}, 1000)
    await once(process, 'warning')
    clearInterval(keepAlive)
    await replica.close()`
  expect(await warningsOf(code)).toEqual([findings(/^Links/, /Remove acceptUnsigned/)])
})

it('[SAFE-3] a relative location causes a warning, but only in production', async () => {
  const opening = (location: string) =>
    `await (await openRegion({ ...eu, expectEmpty: true, location: ${location} })).close()`
  expect(await warningsOf(opening("'./data/eu'"))).toEqual([['[SOJOURN_RELATIVE_LOCATION]']])
  expect(await warningsOf(opening("'./data/eu'"), 'development')).toEqual([])
  expect(await warningsOf(opening("process.cwd() + '/data/eu'"))).toEqual([])
})
