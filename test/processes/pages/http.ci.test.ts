/** The curl lines of docs/guide/languages.md, against the cluster of `sojourn dev`. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { tryParseJson } from '@sojourn/net'
import { expect, it, onTestFinished } from 'vitest'
import { snippetsOfPage, transcriptPattern } from '#support/pages/snippets.js'
import { run } from '#support/processes/program.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

it('the curl lines of the manual print what it shows, and the admin port leads to the console', async () => {
  const flags = ['--idle', '--json', '--regions', '1']
  const dev = spawn(join(ROOT, 'node_modules/.bin/sojourn'), ['dev', ...flags])
  const closed = once(dev, 'close')
  onTestFinished(async () => {
    dev.kill('SIGINT')
    await closed
  })
  let printed = ''
  dev.stdout.on('data', (chunk) => {
    printed += chunk
  })
  await until(() => tryParseJson(printed) !== undefined, 'the cluster to start')
  const { regions, tokens } = JSON.parse(printed)

  const transcripts = snippetsOfPage('docs/guide/languages.md').filter(({ language }) => language === 'console')
  const lines = transcripts.flatMap(({ code }) => code.trim().split('\n'))
  const script = lines.flatMap((line) => (line.startsWith('$ ') ? line.slice(2) : [])).join('\n')
  const shown = lines.filter((line) => !line.startsWith('$ '))
  const env = { URL: regions.eu.clients.replace('ws:', 'http:'), TOKEN: tokens.app }
  const { stdout } = await run('sh', ['-ec', script], { env })
  expect(stdout.trim().split('\n')).toEqual(shown.map((line) => expect.stringMatching(transcriptPattern(line))))

  expect(await fetch(regions.eu.admin)).toMatchObject({ status: 200, url: `${regions.eu.admin}/console/` })
})
