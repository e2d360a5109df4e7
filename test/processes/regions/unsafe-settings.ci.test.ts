/** The warning that lists unsafe settings in production. The programs cannot connect to the hosts that they name. */
import { expect, it } from 'vitest'
import { runSnippet } from '#support/pages/snippets.js'

const IMPORTS = `
import { once } from 'node:events'
import { openReplica } from '@sojourn/replica'
import { connect, openRegion } from 'sojourn'
import { session } from 'sojourn/express'
const eu = { region: 'eu', location: ':memory:', secret: 'a secret of thirty-two characters' }
const token = 'a token that no server checks'
`

const UNSAFE = `
const peers = { us: 'ws://us.invalid:7101' }
const sessions = await openRegion({ ...eu, secret: 'a short secret of ours', peers })
session({ sessions, signed: false, cookie: { insecureLocalhost: true } })
session({ sessions, signed: false })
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

it('one warning lists all unsafe settings, each once and with its remedy', async () => {
  expect(await warningsOf(UNSAFE)).toEqual([
    findings(/fewer than 32.*openssl rand/, /plain HTTP.*url/, /not signed.*cookieKeys/),
  ])
})

it('outside production, the only unsafe setting that causes a warning is an insecure cookie', async () => {
  expect(await warningsOf(UNSAFE, 'development')).toEqual([['[SOJOURN_INSECURE_COOKIE]']])
})

it('signed cookies, links, and encrypted or local connections cause no warning about unsafe settings', async () => {
  const code = `
    const peers = { us: 'ws://us.invalid:7101', ap: 'ws://localhost:7101', sa: 'ws://[::1]:7101', af: null }
    const sessions = await openRegion({ ...eu, peers, listen: { port: 0 } })
    await connect({ urls: ['https://eu.invalid:7401', 'http://127.0.0.1:7401'], token })
    session({ sessions })
    await sessions.close()`
  expect(await warningsOf(code)).toEqual([])
})

it('the warning about unsafe settings appears even before the middleware has opened its sessions', async () => {
  const code = `
    const replica = await openReplica({ ...eu, secret: 'a short secret of ours' })
    session({ sessions: () => openRegion(eu), cookie: { keys: [eu.secret], acceptUnsigned: true } })
    const keepAlive = setInterval(() => {}, 1000)
    await once(process, 'warning')
    clearInterval(keepAlive)
    await replica.close()`
  expect(await warningsOf(code)).toEqual([findings(/fewer than 32/, /Remove acceptUnsigned/)])
})
