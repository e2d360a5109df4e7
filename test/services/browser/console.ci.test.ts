/** An operator's work with sessions in the console, in Chromium, against two servers in this process. */
import { connect } from '@sojourn/client'
import { describe, expect, it, onTestFinished } from 'vitest'
import { hasChromium, useChromium } from '#support/pages/chromium.js'
import { card, enter, press, search, see, visit } from '#support/pages/console-page.js'
import { openServers, TOKENS } from '#support/regions/servers.js'

describe.runIf(hasChromium)('the sessions in the console', () => {
  const open = useChromium()

  const start = async (options?: Parameters<typeof open>[1]) => {
    const servers = await openServers(['eu', 'us'], { options: { flags: { 'consistency.timeout': '200ms' } } })
    onTestFinished(() => servers[Symbol.asyncDispose]())
    const clientOf = async (region: 'eu' | 'us') => {
      const client = await connect({ url: servers.get(region).url('clients'), token: TOKENS.admin, timeout: '1m' })
      onTestFinished(() => client.close())
      return client
    }
    const [eu, us] = [await clientOf('eu'), await clientOf('us')]
    const page = await open(`${servers.get('eu').url('admin')}/console/#sessions`, options)
    await enter(page, 'Token', TOKENS.admin)
    await see(page, 'Recent sessions')
    return { page, eu, us, links: [servers.link('eu'), servers.link('us')] }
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
      [`PHPSESSID: ${foreignId}`, 'No session has this id'],
      [`“sid%3D${id}…”`, 'Live session'],
      [foreignId, 'No session has this id'],
      [handle, 'Live session'],
      [hexId, 'No session has this handle or id'],
      [`ada|${foreignId}|eu`, 'No session has this id'],
      [`${'a'.repeat(22)}.${id.slice(23)}`, 'Unknown session'],
    ]
    for (const [text, title] of cases) {
      await search(page, text)
      await card(page, title).waitFor()
      sent.push(await page.content(), await page.getByRole('searchbox').inputValue())
      sent.push(await page.evaluate('JSON.stringify([location.href, history.state, { ...sessionStorage }])'))
    }
    await see(page, 'Most likely, the session has expired')
    await search(page, 'short-id')
    await card(page, 'Live session').waitFor()
    for (const secret of [id.slice(23), guest.id.slice(23), foreignId, hexId, 'short-id'])
      expect(sent.join()).not.toContain(secret)
  })

  it('beside a process of 0.10.0, a subject of hex digits is found, and no id is said to be current', async () => {
    const { page, eu } = await start({ expectedErrors: /503/ })
    const [short, long] = ['123456789012345', '507f1f77bcf86cd799439011']
    const { id } = await eu.create({}, { subject: short })
    await eu.create({}, { subject: long })
    await search(page, id)
    await card(page, 'Live session').waitFor()
    expect(await page.getByText('may have replaced this id').count()).toBe(0)
    // That version cannot search by the first digits of a handle, and ignores `secretHash`.
    await page.route('**/api/inspect', (route) => {
      const { handle } = route.request().postDataJSON()
      return handle.length < 32
        ? route.fulfill({ status: 503, json: { error: { code: 'LINK_VERSION', message: 'another version' } } })
        : route.continue({ postData: { handle } })
    })
    await search(page, short)
    await card(page, short).getByText('1 live session').waitFor()
    await search(page, long)
    await see(page, 'cannot search for handles')
    await press(page, 'Open as a subject')
    await card(page, long).getByText('1 live session').waitFor()
    await search(page, id)
    await see(page, 'may have replaced this id')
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
    for (const name of ['Open as a subject', 'End all', 'End all sessions']) await press(page, name)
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
