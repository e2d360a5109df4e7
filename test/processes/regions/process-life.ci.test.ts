/** A process stays alive until its calls are answered, and ends when none is waiting. */

import { afterEach, describe, expect, it } from 'vitest'
import { freePort } from '#support/free-port.js'
import { runScript } from '#support/processes/script.js'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => opened.close())

const SAID = { code: 0, stderr: '' }

describe.each(['module', 'commonjs'] as const)('an otherwise idle program, as %s', (kind) => {
  it('an idle program stays alive until its connection to an absent server times out', async () => {
    const ran = await runScript(
      kind,
      { '@sojourn/client': ['connect'] },
      `await connect({ url: 'ws://127.0.0.1:${await freePort()}', connectTimeout: 700 }).catch((error) => console.log(error.code))`,
    )
    expect(ran).toEqual({ ...SAID, stdout: 'UNAVAILABLE\n' })
  })

  it('an idle program stays alive while it waits for a majority, then exits with its replica still open', async () => {
    const ran = await runScript(
      kind,
      { '@sojourn/replica': ['openReplica'] },
      `const eu = await openReplica({
        region: 'eu', location: ':memory:', peers: { us: null, ap: null }, secret: 'a secret of the tests', consistency: { timeout: 300 },
      })
      await eu.create({}, { write: 'majority' }).catch((error) => console.log(error.code))
      await eu.get('x', { read: 'majority' }).catch((error) => console.log(error.code))`,
    )
    expect(ran).toEqual({ ...SAID, stdout: 'QUORUM_UNMET\nQUORUM_UNMET\n' })
  })

  it('an idle program stays alive for a call while the server is down, then exits with its client still open', async () => {
    const { url, proxy } = await opened.serve()
    const running = runScript(
      kind,
      { '@sojourn/client': ['connect'] },
      `let lost
      const isLost = new Promise((resolve) => { lost = resolve })
      const linkChanged = ({ state }) => { if (state === 'down') lost() }
      const client = await connect({ url: '${url}', whenUnavailable: 'wait', timeout: 700, linkChanged })
      await client.create({ n: 1 })
      await isLost
      await client.create({}).catch((error) => console.log(error.code))`,
    )
    // The connection is cut as soon as the session exists.
    const served = opened.connect({ url })
    const other = await served
    while ((await other.count()) === 0) await new Promise((resolve) => setImmediate(resolve))
    proxy.cut()
    expect(await running).toEqual({ ...SAID, stdout: 'UNAVAILABLE\n' })
  })

  it('an idle program stays alive until SojournStore times out on a call that never returns', async () => {
    const ran = await runScript(
      kind,
      { '@sojourn/middleware/express': ['SojournStore'] },
      `const never = () => new Promise(() => {})
      const calls = ['get', 'open', 'save']
      const store = new SojournStore({ sessions: Object.fromEntries(calls.map((name) => [name, never])), timeout: 300 })
      await store.get('a').catch((error) => console.log(error.code))`,
    )
    expect(ran).toEqual({ ...SAID, stdout: 'TIMEOUT\n' })
  })
})
