/** An operator's work with sessions in the console, in Chromium, against two servers in this process. */
import { connect } from '@sojourn/client'
import { withContext } from '@sojourn/core/internal'
import { describe, expect, it, onTestFinished } from 'vitest'
import { expectAccessible, hasChromium, useChromium } from '#support/pages/chromium.js'
import { card, enter, press, search, see, visit } from '#support/pages/console-page.js'
import { openServers, TOKENS } from '#support/regions/servers.js'
import { scratchDirectory } from '#support/services/sinks.js'
import { until } from '#support/until.js'

const OTHER_TOKEN = 'the-admin-token-of-another-operator'
const SOJOURN_TOKENS = `ops:admin:${TOKENS.admin} support:admin:${OTHER_TOKEN}`

const QUESTION = 'Is this a user or a session?'

describe.runIf(hasChromium)('the sessions in the console', () => {
  const open = useChromium()

  const start = async (flags = {}, expectedErrors = /^$/) => {
    const servers = await openServers(['eu', 'us'], {
      options: { flags: { 'consistency.timeout': '200ms', ...flags }, env: { SOJOURN_TOKENS } },
    })
    onTestFinished(() => servers[Symbol.asyncDispose]())
    const clientOf = async (region: 'eu' | 'us') => {
      const client = await connect({ url: servers.get(region).url('clients'), token: TOKENS.admin, timeout: '1m' })
      onTestFinished(() => client.close())
      return client
    }
    const [eu, us] = [await clientOf('eu'), await clientOf('us')]
    const page = await open(`${servers.get('eu').url('admin')}/console/#sessions`, { expectedErrors })
    await enter(page, 'Token', TOKENS.admin)
    await see(page, 'Recent sessions')
    return { page, servers, eu, us, links: [servers.link('eu'), servers.link('us')] }
  }

  it('the search finds a session by a short handle or a cookie in any text, and sends no id', async () => {
    const { page, eu } = await start()
    const guest = await eu.create({})
    const { id, handle } = await eu.elevate(guest.id, { subject: 'ada' })
    const foreignId = 'Qk3-q_9XbT0aLw7PnR5sVuYc2dEfGhIj'
    const hexId = '5d41402abc4b2a76b9719d911017c592'
    await eu.create({}, { id: 'short-id' })
    const sent: unknown[] = []
    page.on('request', (request) => sent.push(request.url(), request.postData()))
    const cases: [text: string, title: string][] = [
      [handle.slice(0, 12), 'Live session'],
      [guest.id, 'Replaced id'],
      [`sid\t${id}\tlocalhost\t/\tSession`, 'Live session'],
      [`sid: ${guest.id}`, 'Replaced id'],
      [JSON.stringify({ name: 'sid', value: id }), 'Live session'],
      [`PHPSESSID: ${foreignId}`, QUESTION],
      [`“sid%3D${id}…”`, 'Live session'],
      [foreignId, QUESTION],
      [handle, 'Live session'],
      [hexId, QUESTION],
      [`"${handle}"`, 'Live session'],
      [`${id.slice(0, 23)}${'a'.repeat(22)}`, 'This id opens no session'],
      [JSON.stringify({ handle }), 'Live session'],
      [id.slice(0, -1), 'This id opens no session'],
      [`${page.url()}/${handle}`, 'Live session'],
      [`ada|${foreignId}|eu`, QUESTION],
      [`handle=${handle}`, 'Live session'],
      [`PHPSESSID=${hexId}`, QUESTION],
      [`level=info handle=${handle} path=/cart`, 'Live session'],
      [guest.id, 'Replaced id'],
      [`${page.url()}?handle=${handle}&page=2`, 'Live session'],
      [`${'a'.repeat(22)}.${id.slice(23)}`, 'Unknown session'],
    ]
    for (const [text, title] of cases) {
      await search(page, text)
      await card(page, title).waitFor()
      sent.push(await page.content(), await page.getByRole('searchbox').inputValue())
      sent.push(await page.evaluate('JSON.stringify([location.href, history.state, { ...sessionStorage }])'))
    }
    await see(page, 'Most likely, the session has expired')
    expect(await page.getByText('sojourn archive').count()).toBe(0)
    await search(page, 'short-id')
    await card(page, 'Live session').waitFor()
    for (const secret of [id.slice(23), guest.id.slice(23), foreignId, hexId, 'short-id'])
      expect(sent.join()).not.toContain(secret)
  })

  it('digits that may be a cookie are looked up as a handle only when the operator asks for it', async () => {
    const { page, eu } = await start()
    await search(page, `session=${(await eu.create({})).handle}`)
    await see(page, 'No session in this region has it as its id.')
    await press(page, 'A handle')
    await card(page, 'Live session').waitFor()
  })

  it('a Cookie header shows each of its sessions once, the live ones first, also after a reload', async () => {
    const { page, eu } = await start()
    const ended = await eu.create({}, { subject: 'ada' })
    await eu.end(ended.id)
    const guest = await eu.create({})
    const live = await eu.elevate(guest.id, { subject: 'grace' })
    await search(page, `Cookie: sid=${ended.id}; lang=en; sid=${guest.id}; sid=${live.id}`)
    for (const isReloaded of [false, true]) {
      if (isReloaded) await page.reload()
      await see(page, 'The text has 3 matches')
      const titles = await page.getByRole('heading', { level: 2 }).allInnerTexts()
      expect(titles).toEqual(['Live session', 'Replaced id', 'Why did this session end?'])
    }
    await see(page, 'Not kept after the end')
    await expectAccessible(page, 'cookie-header')
  })

  it('a receipt and an ended session name the user, wherever the page has seen the session', async () => {
    const { page, eu } = await start()
    const subjectIsShown = (name: string) =>
      card(page, 'Why did this session end?').getByRole('button', { name, exact: true }).waitFor()
    const ada = await eu.create({}, { subject: 'ada', device: 'Tablet' })
    await search(page, ada.handle)
    for (const name of ['End this one', 'End session']) await press(page, name)
    await see(page, 'You ended the session “Tablet” of ada')
    await subjectIsShown('ada')
    await expectAccessible(page, 'ended-user')

    const grace = await eu.create({}, { subject: 'grace' })
    await press(page, 'Back to recent sessions')
    await see(page, 'grace')
    await eu.end(grace.id)
    await press(page, grace.handle.slice(0, 12))
    await subjectIsShown('grace')

    await visit(page, 'Events')
    await see(page, 'Waiting for events')
    const alan = await eu.create({}, { subject: 'alan' })
    await eu.end(alan.id)
    await page
      .getByRole('row', { name: /ended/ })
      .getByRole('link', { name: alan.handle.slice(0, 12) })
      .click()
    await subjectIsShown('alan')
  })

  it('an archive names the user of an ended session that the page has never seen', async () => {
    const { page, servers, eu } = await start({ 'archive.to': `file:${await scratchDirectory()}` })
    const { id, handle } = await eu.create({}, { subject: 'ada', device: 'Tablet' })
    await eu.end(id)
    const inspect = () => servers.get('eu').ask('/inspect', { token: TOKENS.admin, body: { handle } })
    await until(async () => (await (await inspect()).text()).includes('ada'), 'the entry in the archive')
    await search(page, id)
    for (const text of ['ada', 'Tablet']) await card(page, 'Why did this session end?').getByText(text).waitFor()
  })

  it('a region without `subject` says so, and calls nobody a guest', async () => {
    const { page, eu } = await start()
    await eu.create({ user: 'ada' }, withContext({}, { lacksSubject: true }))
    await search(page, 'ada')
    await card(page, 'ada').getByText('the app does not say who is logged in').waitFor()
    await expectAccessible(page, 'no-subject')
    await press(page, 'Back to recent sessions')
    await see(page, 'Not recorded')
    await expectAccessible(page, 'no-subject-list')
    await eu.create({}, { subject: 'grace' })
    await press(page, 'Refresh')
    await see(page, 'Guest')
    await search(page, 'ada')
    await card(page, 'ada').getByText('A subject must match exactly').waitFor()
  })

  it('combining marks stay in their row', async () => {
    const { page, eu } = await start()
    // Unlike the console's first font, these stack the marks.
    await page.evaluate(`document.body.style.fontFamily = '"DejaVu Sans", Verdana'`)
    const pile = `a${'\u0301'.repeat(30)}`
    await eu.create({}, { subject: pile, device: pile, auth: { acr: pile } })
    await press(page, 'Refresh')
    await page.getByRole('button', { name: pile }).waitFor()
    const heading = () => page.locator('thead').screenshot()
    const withMarks = await heading()
    await page.evaluate('document.querySelector("tbody").style.opacity = 0')
    expect((await heading()).equals(withMarks)).toBe(true)
  })

  it('a receipt says that a region was removed before it confirmed', async () => {
    const { page, servers, eu, links } = await start()
    await eu.create({}, { subject: 'ada', write: 'all', timeout: '1m' })
    for (const link of links) link.cut()
    await search(page, 'ada')
    for (const name of ['End all', 'End all sessions']) await press(page, name)
    await see(page, 'us pending')
    await servers.get('eu').ask('/members', { token: TOKENS.admin, body: { call: 'remove', region: 'us' } })
    await see(page, 'Removed before it confirmed: us')
    expect(await card(page, 'Receipt').innerText()).not.toContain('Every region')
    await expectAccessible(page, 'removed')
  })

  it('a confirmed end holds for the id to which a cut-off region has rotated the session', async () => {
    const { page, eu, us, links } = await start()
    const { id, handle } = await eu.create(
      {},
      { id: 'an-id-that-the-app-chose', subject: 'ada', write: 'all', timeout: '1m' },
    )
    for (const link of links) link.cut()
    const rotated = await us.rotate(id)
    await search(page, handle)
    for (const name of ['End this one', 'End session']) await press(page, name)
    await see(page, 'us pending')
    for (const link of links) link.heal()
    await see(page, 'Every region has confirmed it')
    expect(await us.get(rotated.id)).toBeUndefined()
    expect(await eu.get(rotated.id, { read: 'all', timeout: '1m' })).toBeUndefined()
    await see(page, 'revoked the session')
  })

  it("when a sign-in has ended, its searches and receipts return for its token, and not for another operator's", async () => {
    const { page, eu } = await start({}, /401/)
    const { handle } = await eu.create({}, { subject: 'ada' })
    const signInAgain = async (token: string) => {
      await page.evaluate('fetch("api/sign-out", { method: "POST" })')
      await see(page, 'Your sign-in has ended')
      await enter(page, 'Token', token)
    }
    await search(page, 'ada')
    await press(page, 'Details')
    for (const name of ['End this one', 'End session']) await press(page, name)
    await card(page, 'Receipt').waitFor()
    await signInAgain(TOKENS.admin)
    for (const name of ['Receipt', 'Why did this session end?']) await card(page, name).waitFor()
    await signInAgain(OTHER_TOKEN)
    for (const isBack of [false, true]) {
      if (isBack) await page.goBack()
      await card(page, 'Recent sessions').waitFor()
      const kept = await page.evaluate(
        'JSON.stringify([location.href, { ...sessionStorage }, document.body.innerText])',
      )
      expect(kept).not.toMatch(new RegExp(`\\bada\\b|Receipt|${handle.slice(0, 12)}`))
    }
  })

  it('a replaced id shows its cause and time, also when Search is pressed again', async () => {
    const { page, eu } = await start()
    const guest = await eu.create({})
    const user = await eu.elevate(guest.id, { subject: 'ada' })
    await eu.rotate(user.id)
    for (const [cause, { id }] of Object.entries({ login: guest, rotation: user })) {
      const answer = new RegExp(`A ${cause} replaced this id on \\w+ \\d+, \\d{4}.* \\d\\d:\\d\\d:\\d\\d`)
      await search(page, id)
      await see(page, answer)
      const [request] = await Promise.all([page.waitForRequest('**/api/inspect'), press(page, 'Search')])
      expect(request.postDataJSON()).toHaveProperty('secretHash')
      await see(page, answer)
    }
    await expectAccessible(page, 'replaced-id')
    await search(page, `${user.id.slice(0, 23)}${'a'.repeat(22)}`)
    await card(page, 'This id opens no session').waitFor()
    await expectAccessible(page, 'wrong-id')
    await press(page, 'Show that session')
    await card(page, 'Live session').waitFor()
  })

  it('a user whose name may be a cookie is found after a question, and not sent before it', async () => {
    const { page, eu } = await start()
    const sent: unknown[] = []
    page.on('request', (request) => sent.push(request.postData()))
    const objectId = '507f1f77bcf86cd799439011'
    for (const subject of ['0b9f6c1e-58d3-4a7b-9c20-7f3e5d1a6b84', objectId, `auth0|${objectId}`]) {
      await eu.create({}, { subject })
      await search(page, subject)
      await card(page, QUESTION).waitFor()
      expect(sent.join()).not.toContain(subject)
      await press(page, 'A user: show their sessions')
      await card(page, subject).getByText('1 live session').waitFor()
      await Promise.all([page.waitForRequest('**/api/sessions'), press(page, 'Search')])
      await card(page, subject).waitFor()
    }
    for (const subject of ['augusta_ada_king_countess_of_lovelace@example.net', '123456789012345']) {
      await eu.create({}, { subject })
      await search(page, subject)
      await card(page, subject).getByText('1 live session').waitFor()
    }
  })

  it('a missed session points to the archive, if there is one', async () => {
    const handle = 'cd'.repeat(16)
    const { page } = await start({ 'archive.to': `file:${await scratchDirectory()}` })
    await search(page, handle)
    await card(page, QUESTION).waitFor()
    await expectAccessible(page, 'question')
    await press(page, 'A handle')
    await see(page, 'sojourn archive find --handle <all 32 digits>')
    expect(page.url()).not.toContain(handle.slice(0, 13))
    await expectAccessible(page, 'archive')
    await search(page, 'ada')
    await see(page, 'sojourn archive find --subject')
  })

  it('a control character in a subject does not reorder the question or the receipt', async () => {
    const { page } = await start()
    // The first one closes an isolation, so that the override would escape from it.
    await search(page, 'ada\u2069\u202emoc.live')
    await press(page, 'End all')
    await page.getByRole('heading', { name: 'End all sessions of ada\\u2069\\u202emoc.live?' }).waitFor()
    await expectAccessible(page, 'override')
    await press(page, 'End all sessions')
    await card(page, 'Receipt').waitFor()
    expect(await page.locator('main').innerText()).not.toMatch(/\p{Bidi_Control}/u)
  })

  it('every receipt stays until it is complete', async () => {
    const { page, links } = await start()
    for (const link of links) link.cut()
    // More than the connections that a browser opens to one server.
    const subjects = ['ada', 'alan', 'grace', 'edsger', 'barbara', 'donald', 'niklaus']
    const receiptOf = (subject: string) => page.getByRole('article').filter({ hasText: `sessions of ${subject}` })
    for (const subject of subjects) {
      await search(page, subject)
      await card(page, subject).waitFor()
      for (const name of ['End all', 'End all sessions']) await press(page, name)
      await receiptOf(subject).waitFor()
    }
    await page.reload()
    for (const subject of subjects) await receiptOf(subject).getByText('us pending').waitFor()
    await expectAccessible(page, 'receipts')
    for (const link of links) link.heal()
    for (const subject of subjects) await receiptOf(subject).getByText('us confirmed').waitFor()
    await search(page, 'ada')
    await card(page, 'Receipts').waitFor({ state: 'detached' })
  })

  it('each filter of the events keeps its list, and shows what happened under another', async () => {
    const { page, eu } = await start()
    await visit(page, 'Events')
    await see(page, 'Waiting for events')
    await eu.end((await eu.create({}, { subject: 'ada' })).id)
    const rows = page.getByRole('row', { name: /ada/ })
    await rows.nth(1).waitFor()
    await press(page, 'Updates')
    await see(page, 'Waiting for events')
    await eu.update((await eu.create({}, { subject: 'grace' })).id, { theme: 'dark' })
    await page.getByRole('row', { name: /updated/ }).waitFor()
    await press(page, 'Ends')
    await page.getByRole('row', { name: /updated/ }).waitFor({ state: 'detached' })
    expect(await rows.allInnerTexts()).toEqual([expect.stringContaining('ended')])
    await press(page, 'Lifecycle')
    await rows.nth(1).waitFor()
    await page.getByRole('row', { name: /login.*grace/ }).waitFor()
  })

  it('a receipt survives a reload on another page, and a sign-out deletes it and all searches', async () => {
    const { page } = await start()
    await search(page, 'grace')
    await card(page, 'grace').waitFor()
    await search(page, 'ada')
    for (const name of ['End all', 'End all sessions']) await press(page, name)
    await card(page, 'Receipt').waitFor()
    await visit(page, 'Overview')
    await page.reload()
    await visit(page, 'Sessions')
    await card(page, 'Receipt').waitFor()
    await press(page, 'Sign out')
    await enter(page, 'Token', TOKENS.admin)
    await see(page, 'Recent sessions')
    for (let step = 0; step < 3; step++) await page.goBack()
    await see(page, 'Recent sessions')
    const kept = await page.evaluate('JSON.stringify([history.state, { ...sessionStorage }, document.body.innerText])')
    expect(kept).not.toMatch(/\bada\b|grace|Receipt/)
  })

  it('a subject that looks like an id can be ended, and an end that matches nobody says so', async () => {
    const { page, eu } = await start()
    const subject = `${'a'.repeat(22)}.${'b'.repeat(22)}`
    const { id } = await eu.create({}, { subject })
    await search(page, subject)
    for (const name of ['Open as a subject', 'End all', 'End all sessions']) await press(page, name)
    await see(page, '(1 live session)')
    expect(await eu.get(id)).toBeUndefined()
    await search(page, '0b9f6c1e-58d3-4a7b-9c20-7f3e5d1a6b84')
    for (const name of ['A user: show their sessions', 'End all', 'End all sessions']) await press(page, name)
    await see(page, 'No live session in eu matched')
  })

  it('a partition is noted, its pending receipt stays, and its events arrive in order', async () => {
    const { page, eu, us, links } = await start()
    await eu.create({}, { subject: 'ada' })
    await visit(page, 'Events')
    await see(page, 'Waiting for events')
    for (const link of links) link.cut()
    await us.end((await us.elevate((await us.create({})).id, { subject: 'grace' })).id)

    await visit(page, 'Sessions')
    await search(page, 'ada')
    await see(page, 'This is the view of eu, which is not in sync with us')
    for (const name of ['End all', 'End all sessions']) await press(page, name)
    await see(page, 'us pending')
    for (const name of ['Overview', 'Sessions']) await visit(page, name)
    await see(page, 'us pending')
    await card(page, 'ada').getByText('No live sessions').waitFor()

    // A login after the end stays live, and the completed receipt shows it.
    await us.create({}, { subject: 'ada', device: 'Tablet' })
    for (const link of links) link.heal()
    for (const text of ['us confirmed', 'Tablet']) await see(page, text)
    await page.getByText('This is the view').waitFor({ state: 'detached' })

    await visit(page, 'Events')
    const rows = page.getByRole('row', { name: /grace/ })
    await rows.nth(1).waitFor()
    expect(await rows.allInnerTexts()).toEqual([
      expect.stringMatching(/ended\s+us\s+logout/),
      expect.stringMatching(/login\s+us/),
    ])
  })

  it('Back and a reload show the same view', async () => {
    const { page, eu } = await start()
    await visit(page, 'Events')
    await see(page, 'Waiting for events')
    const { handle } = await eu.create({}, { subject: 'grace' })
    await eu.create({}, { subject: 'ada', device: 'Tablet' })
    const link = page.getByRole('link', { name: handle.slice(0, 12) })
    await link.click()
    await card(page, 'Live session').waitFor()
    await page.goBack()
    await link.click()
    await card(page, 'Live session').waitFor()
    await search(page, 'ada')
    await press(page, 'End this one')
    await press(page, 'End session')
    await card(page, 'ada').getByText('No live sessions').waitFor()
    await page.reload()
    await card(page, 'ada').waitFor()
    await card(page, 'Receipt').waitFor()
    expect(page.url()).toMatch(/#sessions$/)
    await page.goBack()
    await card(page, 'Live session').getByText(handle).waitFor()
    await visit(page, 'Sessions')
    await card(page, 'Recent sessions').waitFor()
  })

  it('a dialog can be cancelled while the server hangs', async () => {
    const { page } = await start()
    await page.route('**/api/end', () => {})
    await search(page, 'ada')
    for (const cancel of [() => press(page, 'Cancel'), () => page.keyboard.press('Escape'), () => page.goBack()]) {
      for (const name of ['End all', 'End all sessions']) await press(page, name)
      await see(page, 'it may still carry out the request')
      await cancel()
      await page.locator('dialog').waitFor({ state: 'detached' })
    }
  })
})
