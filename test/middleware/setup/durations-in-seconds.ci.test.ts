/** The adapters warn of durations in seconds. Each case has its own process, because the warning is printed once. */
import { expect, it } from 'vitest'
import { runSnippet } from '#support/pages/snippets.js'

const HEAD = `import { sessionHandler } from 'sojourn/fetch'
import { openRegion } from 'sojourn/region'
import { sojournDriver } from 'sojourn/unstorage'
const sessions = await openRegion({ region: 'eu', location: ':memory:', secret: 'a secret of the tests' })
const remember = (duration) =>
  sessionHandler({ sessions }, (_request, session) => {
    session.user = 'ada'
    session.remember(duration)
    return new Response()
  })(new Request('https://shop.test/'))
// These are right, and must not use up the warning.
await remember(2_592_000_000)
await sojournDriver({ sessions, ttl: 2_592, deletedFor: 0 }).setItem('key', 'value')
`

it.each([
  [
    'await remember(2_592_000)',
    "remember: 2592000 is 2592000 milliseconds (43.2m); for 2592000 seconds write '30d'",
    0,
  ],
  ['sojournDriver({ sessions, deletedFor: 60 })', 'deletedFor: 60 is 60 milliseconds', 1],
])('%s names the option: a call warns, and a start fails', async (call, text, exitCode) => {
  await using running = await runSnippet({ code: HEAD + call })
  expect([await running.ended(), running.output()]).toEqual([exitCode, expect.stringContaining(text)])
})
