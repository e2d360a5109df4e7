/** Runs examples/oidc and its provider, whose packages must be installed. */
import { spawn } from 'node:child_process'
import { rm, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { freePort } from '../free-port.js'
import { CI_LIBRARIES, install } from '../installs/frameworks.js'
import { outputOf, wholeLines } from '../processes/child-output.js'
import { until } from '../until.js'
import { hasChromium } from './chromium.js'
import { copyExample } from './example-shops.js'
import { emptyDirectory } from './snippets.js'

const installed = hasChromium && (await install('oidc', CI_LIBRARIES.oidc))

export const canRunOidc = Boolean(installed)

/** Copies the example to a directory where it resolves the installed packages first, and then this repository's. */
export const copyOidcExample = async (): Promise<string> => {
  const outer = await emptyDirectory()
  onTestFinished(() => rm(outer, { recursive: true }))
  const directory = join(outer, 'oidc')
  await copyExample('oidc', directory)
  await symlink(join(installed as string, 'node_modules'), join(directory, 'node_modules'))
  return directory
}

/** Starts a file of the example, and waits for the addresses that it prints. */
export const startFile = async (cwd: string, file: string, env: NodeJS.ProcessEnv, listeners = 1) => {
  // The child gets its own process group, so that its workers can be killed with it.
  const child = spawn(process.execPath, [file], { cwd, env, detached: true })
  const printed = outputOf(child)
  onTestFinished(async () => {
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGKILL')
    await printed.ended
  })
  const lines = (pattern: RegExp) => wholeLines(printed.stdout).filter((line) => pattern.test(line))
  const listening = (count: number) =>
    until(async () => {
      if (child.exitCode !== null) throw new Error(`${file} ended: ${(await printed.ended).stderr}`)
      return lines(/ http:/).length === count
    }, `${file} to listen`)
  await listening(listeners)
  const stop = () => {
    child.kill('SIGTERM')
    return printed.ended
  }
  return { lines, listening, stop }
}

/** Starts the provider and one process of the shop. */
export const startOidcShop = async (appEnv: NodeJS.ProcessEnv = {}) => {
  const directory = await copyOidcExample()
  const ports = new Set<number>()
  while (ports.size < 2) ports.add(await freePort())
  const [providerPort, PORT] = [...ports].map(String)
  const [ISSUER, APP_URL] = [`http://127.0.0.1:${providerPort}`, `http://localhost:${PORT}`]
  const env = { ISSUER, APP_URL, SOJOURN_SECRET: 'the secret of the region in this test' }
  const provider = await startFile(directory, 'provider.js', env)
  await startFile(directory, 'app.js', { ...env, PORT, ...appEnv })
  return { provider, APP_URL, ISSUER }
}
