/** The warning of the default maximum lifetime. A process prints it once, so each case has its own. */
import { expect, it } from 'vitest'
import { runSnippet } from '#support/pages/snippets.js'

it.each([
  [{}, 604_800_000, true],
  [{ maxLifetime: '30d' }, 604_800_000, false],
  [{}, 1_800_000, false],
])('[EXPR-22] with the options %j and a maxAge of %i, the process warns: %s', async (session, maxAge, warns) => {
  const code = `
    import { openRegion, SojournStore } from 'sojourn'
    const sessions = await openRegion({ region: 'eu', location: ':memory:', session: ${JSON.stringify(session)} })
    const store = new SojournStore({ sessions })
    await store.set('a', { cookie: { originalMaxAge: ${maxAge} }, user: 'ada' })
    await new Promise((resolve) => store.load('a', resolve))
    await sessions.close()`
  await using running = await runSnippet({ code })
  expect(await running.ended()).toBe(0)
  expect(running.output().includes('SOJOURN_DEFAULT_LIFETIME')).toBe(warns)
})
