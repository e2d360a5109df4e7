/** Session ids in the forms in which operators copy them. */
import { createHmac } from 'node:crypto'
import { newSessionId, sessionKey, systemRandom } from '@sojourn/core/internal'
import { sessionCookie } from '@sojourn/identity'
import { parsePastedId } from '@sojourn/wire/edge'
import { describe, expect, it } from 'vitest'

const MADE = newSessionId(systemRandom)
const CHOSEN = 'Zk3-q_9XbT0aLw7PnR5sVuYc2dEfGhIj'

/** As express-session and @fastify/session sign. */
const signed = (id: string) => `${id}.${createHmac('sha256', 'secret').update(id).digest('base64').replace(/=+$/, '')}`
const setCookie = (id: string, options = {}) =>
  sessionCookie({ keys: ['k'.repeat(32)] }).serialize({ id, expiresAt: Date.now() + 60_000 }, options)
const pair = (id: string, options = {}) => setCookie(id, options).split(';')[0]!

describe('[CON-9] text pasted into the session search', () => {
  it.each([
    ['an id', MADE, MADE],
    ['an id in quotes and spaces', ` "${MADE}"\n`, MADE],
    ['the value of a cookie', pair(MADE).split('=')[1]!, MADE],
    ['a Set-Cookie header', `Set-Cookie: ${setCookie(MADE)}`, MADE],
    ['a cookie with a position', pair(CHOSEN, { after: `${'a'.repeat(32)}.1z` }), CHOSEN],
    ['a cookie with an id in Base64', pair('visit № 1'), 'visit № 1'],
    ['a cookie of express-session', encodeURIComponent(`s:${signed(CHOSEN)}`), CHOSEN],
    ['the same, decoded', `s:${signed(CHOSEN)}`, CHOSEN],
    ['a cookie of @fastify/session', `sessionId=${encodeURIComponent(signed(CHOSEN))}`, CHOSEN],
    ['a Cookie header', `Cookie: theme=dark; bad=%; connect.sid=${encodeURIComponent(`s:${signed(MADE)}`)}`, MADE],
  ])('the session search recognizes a session id in pasted text that is %s', (_, text, id) => {
    const { form, handles } = parsePastedId(text)
    expect([form, handles[0]]).toEqual(['id', sessionKey(id)])
  })

  it.each([CHOSEN, `koa.sess=${CHOSEN}; lang=en`])(
    'the session search tries pasted text as an id if it looks like one that an app chose: %s',
    (text) => {
      const { form, handles } = parsePastedId(text)
      expect([form, handles[0]]).toEqual(['token', sessionKey(CHOSEN)])
    },
  )

  it.each(['ada', '42', 'ada.lovelace.of.london@example.net', 'Ada King, Countess of Lovelace', '100%'])(
    'the session search treats this as plain text, not as an id: %s',
    (text) => expect(parsePastedId(text)).toEqual({ form: 'text', handles: [sessionKey(text)] }),
  )

  it('a pasted text yields at most 16 candidate sessions, however long it is', () => {
    const cookies = Array.from({ length: 50_000 }, (_, index) => `c=${CHOSEN}${index}`)
    expect(parsePastedId(cookies.join('; ')).handles).toHaveLength(16)
  })
})
