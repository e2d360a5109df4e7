/** `sojourn console` in Chromium, beside an app. */
import { join } from 'node:path'
import { openRegion } from '@sojourn/region'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { hasChromium, useChromium } from '#support/pages/chromium.js'
import { wholeLines } from '#support/processes/child-output.js'
import { startSojourn } from '#support/processes/sojourn-process.js'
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
    await second.getByText('It signs in once').waitFor()
    await page.close()
    command.kill('SIGKILL')
    expect((await command.ended).stderr).toBe('This link signs in once. Ctrl-C stops the console.\n')
  })
})
