/** Session ids in the forms in which operators copy them. */
import { createHmac } from 'node:crypto'
import { newSessionId, resolveId, sessionKey, systemRandom } from '@sojourn/core/internal'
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

describe('text pasted into the session search', () => {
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
    ['a row of DevTools', `${pair(MADE).replace('=', '\t')}\tshop.example.net\t/\tSession\t93\t✓\tLax`, MADE],
    ['a row of DevTools with a signed cookie', `sid ${encodeURIComponent(`s:${signed(CHOSEN)}`)} localhost /`, CHOSEN],
    ['a name and a value', pair(MADE).replace('=', ': '), MADE],
    ['a name and a value without a space', `sid:${MADE}`, MADE],
    ['a name and a signed value', `connect.sid:"s:${signed(CHOSEN)}"`, CHOSEN],
    ['JSON', JSON.stringify([{ name: 'sid', value: pair(MADE).split('=')[1], path: '/' }]), MADE],
    ['JSON with escaped slashes', `{"sid":"s:${CHOSEN}.${'a\\/'.repeat(21)}a"}`, CHOSEN],
    ['a command', `curl -H 'Cookie: ${pair(MADE)}' localhost`, MADE],
    ['in curly quotes', `“${pair(MADE)}”`, MADE],
    ['a signed cookie in curly quotes', `“s:${signed(CHOSEN)}”`, CHOSEN],
    ['a list with commas', `user=ada,${pair(MADE)},eu`, MADE],
    ['a row with pipes', `ada|${MADE}|eu`, MADE],
    ['percent-encoded', encodeURIComponent(pair(MADE)), MADE],
    ['cut off by an ellipsis', `${MADE}…`, MADE],
    ['joined to other letters', `session_${MADE}_lock`, MADE],
    ['a sentence', `My cookie is ${MADE}.`, MADE],
  ])('the session search recognizes a session id in pasted text that is %s', (_, text, id) => {
    const { form, candidates } = parsePastedId(text)
    const { key: handle, secret: secretHash } = resolveId(id)
    expect([form, candidates[0]]).toEqual(['id', { handle, secretHash }])
  })

  it.each([
    CHOSEN,
    `koa.sess=${CHOSEN}`,
    `koa.sess=${CHOSEN}; lang=en`,
    `koa.sess: ${CHOSEN}`,
    `{"koa.sess":"${CHOSEN}"}`,
    `connect.sid=s%3A${CHOSEN}.abc…`,
    `/sockets/${CHOSEN}@eu`,
  ])('the session search tries pasted text as an id if it looks like one that an app chose: %s', (text) => {
    const { form, candidates } = parsePastedId(text)
    expect(form).toBe('token')
    expect(candidates).toContainEqual({ handle: sessionKey(CHOSEN) })
  })

  it('no character before or after an id makes it plain text, and neither does a long text before it', () => {
    const characters = [...Array.from({ length: 128 }, (_, code) => String.fromCharCode(code)), ...'“…：\u200bé']
    const texts = [MADE, CHOSEN].flatMap((id) => [
      ...characters.map((character) => `a${character}${id}${character}b`),
      `${'word '.repeat(4_000)}${id}`,
    ])
    expect(texts.filter((text) => parsePastedId(text).form === 'text')).toEqual([])
  })

  it.each(['ada', '42', 'ada.lovelace.of.london@example.net', 'Ada King, Countess of Lovelace', '100%'])(
    'the session search treats this as plain text, not as an id: %s',
    (text) =>
      expect(parsePastedId(text)).toEqual({ form: 'text', candidates: [{ handle: sessionKey(text) }], handles: [] }),
  )

  it('a long email address is plain text, unless it contains an id or stands in a cookie', () => {
    const address = 'augusta_ada_king_countess+shop@analytical-engine-society.example.net'
    const texts = [address, `"${address}"`, `sid=${CHOSEN}@example.net`, `${MADE}@example.net`]
    expect(texts.map((text) => parsePastedId(text).form)).toEqual(['text', 'text', 'token', 'id'])
  })

  it.each([sessionKey(MADE), sessionKey(MADE).slice(0, 12)])('a handle is recognized in any text: %#', (handle) => {
    const address = `https://eu.example.net/console/#sessions/${handle}`
    const texts = [
      ` "${handle}"`,
      `“${handle.toUpperCase()}”`,
      JSON.stringify({ handle }),
      address,
      encodeURIComponent(address),
      `handle=${handle}`,
      `level=info msg=ended session.handle="${handle}" sid=${MADE}`,
      `https://eu.example.net/search?q=1&sessionHandle=${handle}&page=2`,
      `https://eu.example.net/search?q=${encodeURIComponent(`handle=${handle}`)}`,
    ]
    for (const text of texts) expect(parsePastedId(text).handles, text).toEqual([handle])
  })

  it('no handle is taken from a cookie whose id has the form of one', () => {
    const hex = sessionKey(MADE)
    const texts = [
      `connect.sid=${encodeURIComponent(`s:${signed(hex)}`)}`,
      signed(hex),
      `s%3A${hex}.abc…`,
      `PHPSESSID=${hex}`,
      `handle=${signed(hex)}`,
      `Cookie: lang=en; PHPSESSID="${hex}"`,
    ]
    for (const text of texts) expect(parsePastedId(text).handles, text).toEqual([])
  })

  it.each([`${CHOSEN.slice(0, 22)}.${CHOSEN.slice(10)}`, CHOSEN])('an id is found despite spaces in it: %s', (id) => {
    const broken = `${id.slice(0, 15)} ${id.slice(15, 30)}\n${id.slice(30)}`
    expect(parsePastedId(broken)).toEqual(parsePastedId(id))
  })

  it.each(['Ronald McDonald of Springfield', 'Customer 1234567 of Acme Corporation'])(
    'a long name with spaces is plain text: %s',
    (name) => expect(parsePastedId(name).form).toBe('text'),
  )

  it('no part of a UUID is taken for a handle', () => {
    expect(parsePastedId('0b9f6c1e-58d3-4a7b-9c20-7f3e5d1a6b84').handles).toEqual([])
  })

  it('a pasted text yields at most 16 candidate sessions, however long it is', () => {
    const cookies = Array.from({ length: 50_000 }, (_, index) => `c=${CHOSEN}${index}`)
    expect(parsePastedId(cookies.join('; ')).candidates).toHaveLength(16)
  })
})
