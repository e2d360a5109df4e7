/** The output of Vite, which is the first thing that a newcomer sees after `npm start`. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { build, createLogger } from 'vite'
import { expect, it, onTestFinished } from 'vitest'
import { ROOT } from '#support/sources.js'

it('bundling the demo prints no warning', async () => {
  const outDir = await mkdtemp(join(tmpdir(), 'sojourn-demo-'))
  onTestFinished(() => rm(outDir, { recursive: true }))
  const warnings: string[] = []
  const warn = (text: string) => void warnings.push(text)
  await build({
    configFile: join(ROOT, 'packages/console/vite.config.mjs'),
    configLoader: 'native',
    mode: 'demo',
    logLevel: 'warn',
    customLogger: { ...createLogger('warn'), warn, warnOnce: warn },
    build: { outDir },
  })
  expect(warnings).toEqual([])
})
