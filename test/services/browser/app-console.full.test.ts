/** `sojourn console` in Chromium, beside an app. */
import { join } from 'node:path'
import { openRegion } from '@sojourn/region'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { expectAccessible, hasChromium, useChromium } from '#support/pages/chromium.js'
import { card, press, search, see, visit } from '#support/pages/console-page.js'
import { wholeLines } from '#support/processes/child-output.js'
import { startApp } from '#support/processes/region-member.js'
import { startSojourn } from '#support/processes/sojourn-process.js'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

describe.runIf(hasChromium)('`sojourn console`', () => {
  const open = useChromium()

  it("`sojourn console` signs in the first browser that opens its link, and shows the app's sessions and calls", async () => {
    const location = join(await temporary(), 'eu')
    await using app = await openRegion({ region: 'eu', location, subjectKey: 'the key of all subjects' })
    const { id } = await app.create({}, { subject: 'ada' })
    const command = startSojourn(['console', '--location', location])
    onTestFinished(() => command.kill('SIGKILL'))
    const link = await until(() => wholeLines(command.stdout)[0], 'the link')

    const page = await open(link)
    await page.getByText('live 1 now').waitFor()
    expect(page.url()).not.toContain('sign-in')
    const reading = setInterval(() => void app.get(id), 50)
    await page
      .getByRole('row', { name: /^get/ })
      .waitFor()
      .finally(() => clearInterval(reading))
    await page.getByRole('link', { name: 'Sessions', exact: true }).click()
    await page.getByText('ada').first().waitFor()

    await page.reload()
    await page.getByText('ada').first().waitFor()

    const second = await open(link, { expectedErrors: /401/ })
    await second.getByRole('alert').getByText('This link was refused').waitFor()
    await see(second, 'It signs in once')
    await expectAccessible(second, 'refused-link')
    await page.close()
    command.kill('SIGKILL')
    expect((await command.ended).stderr).toBe('This link signs in once. Ctrl-C stops the console.\n')
  })

  it('`sojourn console` says that names need the secret while the app is down, and shows them with it', async () => {
    const location = join(await temporary(), 'eu')
    const app = await openRegion({ region: 'eu', location, secret: SECRET })
    await app.create({})
    const { handle } = await app.create({}, { subject: 'ada' })
    await app.close()
    const openSessions = async (env = {}) => {
      const command = startSojourn(['console', '--location', location], env)
      onTestFinished(() => command.kill('SIGKILL'))
      const page = await open(await until(() => wholeLines(command.stdout)[0], 'the link'), { expectedErrors: /400/ })
      await visit(page, 'Sessions')
      return { page, command }
    }
    const { page, command } = await openSessions()
    const remedy = /The names need the secret.*SOJOURN_SECRET or --secret-file/
    await card(page, 'Recent sessions').getByText(remedy).waitFor()
    const subjects = await page.locator('td[data-head=Subject]').allInnerTexts()
    expect(subjects.sort()).toEqual(['A user (name hidden)', 'Guest'])
    await expectAccessible(page, 'no-secret')
    await press(page, handle.slice(0, 12))
    await card(page, 'Live session').getByText(remedy).waitFor()
    await search(page, 'ada')
    await page.getByRole('alert').getByText(remedy).waitFor()
    await page.close()
    command.kill('SIGKILL')
    await command.ended
    await see((await openSessions({ SOJOURN_SECRET: SECRET })).page, 'ada')
  })

  it('`sojourn console` tells the keeper from the apps, and blames no peer when the apps have stopped', async () => {
    const directory = await temporary()
    const ports = { eu: await freePort(), us: await freePort() }
    const serve = async (region: 'eu' | 'us', peer: 'eu' | 'us') => {
      const links = {
        listen: { host: '127.0.0.1', port: ports[region] },
        peers: { [peer]: `ws://127.0.0.1:${ports[peer]}` },
      }
      const app = await startApp({ region, location: join(directory, region), secret: SECRET, ...links })
      onTestFinished(() => app.close())
      await app.call('serve')
      return app
    }
    const [, ...apps] = await Promise.all([serve('us', 'eu'), serve('eu', 'us'), serve('eu', 'us')])
    const command = startSojourn(['console', '--location', join(directory, 'eu')], { SOJOURN_SECRET: SECRET })
    onTestFinished(() => command.kill('SIGKILL'))
    const page = await open(await until(() => wholeLines(command.stdout)[0], 'the link'))
    await see(page, 'us is linked')
    await visit(page, 'Servers')
    await card(page, 'Servers of eu').getByText('keeper', { exact: true }).waitFor()
    expect(await card(page, 'Servers of eu').getByText('app', { exact: true }).count()).toBe(2)
    await expectAccessible(page, 'keeper')

    await visit(page, 'Overview')
    await Promise.all(apps.map((app) => app.close()))
    await page.getByRole('heading', { name: 'No app runs in eu' }).waitFor()
    expect(await page.locator('main').innerText()).not.toMatch(/unreachable|is down|No other region has a copy/)
    await expectAccessible(page, 'no-app')
  })
})
