/** Follows docs/guide/production.md, with its app and its commands. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { commandOf, emptyDirectory, snippetsOfPage } from '#support/pages/snippets.js'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { outputOf, withoutNotice } from '#support/processes/child-output.js'
import { output } from '#support/processes/program.js'
import { until } from '#support/until.js'

const PAGE = 'docs/guide/production.md'
const SOJOURN_SECRET = randomBytes(32).toString('base64')

/** Replaces the page's directory with one in the test's folder. A relative path would stay relative. */
const within = (cwd: string, text: string) => text.replaceAll('/var/lib/shop', cwd)

const startInstance = async (cwd: string) => {
  const PORT = String(await freePort())
  const env = { ...BARE_ENV, NODE_ENV: 'production', HOST: '127.0.0.1', PORT, SOJOURN_SECRET }
  const child = spawn(process.execPath, ['app.mjs'], { cwd, env })
  const { ended } = outputOf(child)
  const stop = async (signal: NodeJS.Signals) => {
    child.kill(signal)
    const { code, stdout, stderr } = await ended
    return { code, printed: withoutNotice(stdout + stderr) }
  }
  onTestFinished(async () => void (await stop('SIGKILL')))
  const url = `http://127.0.0.1:${PORT}`
  await until(async () => (await fetch(`${url}/health`).catch(() => undefined))?.ok, 'a healthy instance')
  const add = (item: string, cookie = '') =>
    fetch(`${url}/cart/${item}`, { method: 'POST', headers: { cookie, 'sec-fetch-site': 'same-origin' } })
  return { add, stop }
}

it('[README-1] on one machine, the app prints no warning, and a cart survives the stop of an instance, and the restore of a second backup', {
  timeout: 300_000,
}, async () => {
  const cwd = await emptyDirectory()
  onTestFinished(() => rm(cwd, { recursive: true }))
  const shell = (script: string) => output('sh', ['-ec', within(cwd, script)], { cwd })
  await writeFile(join(cwd, 'app.mjs'), within(cwd, snippetsOfPage(PAGE)[0]!.code))
  const [first, second] = await Promise.all([startInstance(cwd), startInstance(cwd)])
  expect((await shell(commandOf(PAGE, 'status'))).match(/^eu .*ready /gm)).toHaveLength(3)

  const cookie = (await first.add('tea')).headers.getSetCookie()[0]!.split(';')[0]
  await shell(commandOf(PAGE, 'backup'))
  expect(await first.stop('SIGTERM')).toEqual({ code: 0, printed: '' })
  await second.add('milk', cookie)
  await shell(commandOf(PAGE, 'backup'))
  expect(await second.stop('SIGTERM')).toEqual({ code: 0, printed: '' })

  await shell(`mv sessions old\ncp "$(ls eu-*.backup | tail -1)" eu.backup\n${commandOf(PAGE, 'restore')}`)
  const restored = await startInstance(cwd)
  expect(await (await restored.add('honey', cookie)).json()).toEqual({ user: null, cart: ['tea', 'milk', 'honey'] })
})
