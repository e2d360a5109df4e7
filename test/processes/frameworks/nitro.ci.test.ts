/** Nitro, which serves Nuxt, and h3 2 without Node.js objects. test/middleware runs h3 1. */

import { expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import type { Endings } from '#support/adapters/endings.js'
import { describeProject } from '#support/adapters/project.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { CI_APPS, type Versions } from '#support/installs/frameworks.js'
import { EVERYTHING } from '#support/runs.js'

await describeProject('h3 2', 'h3', CI_APPS.h3, { endings: { 'thrown-refusal': 'saved' } })

const describeNitro = async (name: string, versions: Versions, directory: string, endings: Endings = {}) => {
  const config = `export default { ${directory}: 'server', compatibilityDate: '2026-01-01', routeRules: { '/cached': { swr: 60 } } }`
  const start = await describeProject(name, 'nitro', versions, { files: { 'nitro.config.js': config }, endings })
  it.skipIf(!start)(`a cached route of ${name} gets no session`, async () => {
    const { url, stop } = await start!((await regionOfTest()).sessions)
    onTestFinished(async () => void (await stop()))
    const browser = new Browser()
    await browser.json('GET', `${url}/login?name=ada`)
    for (const each of [browser, new Browser()]) expect(await each.json('GET', `${url}/cached`)).toEqual({ user: null })
    expect((await browser.json('GET', url)).before).toEqual({ user: 'ada' })
  })
}

if (EVERYTHING) {
  await describeNitro('Nitro 3', { nitro: '3.0.261103-rc', rolldown: '1.6.0' }, 'serverDir')
  // h3 1 leaves the connection of a failed stream open, until the client cancels it.
  await describeNitro('Nitro 2', { nitropack: '2.14.0' }, 'srcDir', { 'failed-stream': 'not possible' })
}
