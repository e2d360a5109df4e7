/** Follows docs/guide/cluster.md on a real engine, with each installed command of Compose. */
import { cp, mkdtemp, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { snippetsOfPage } from '#support/pages/snippets.js'
import { has, output } from '#support/processes/program.js'
import { buildImages, eventually, SERVER_IMAGE, SHOP_IMAGE, whyNoCluster } from '#support/services/cluster.js'
import { ROOT } from '#support/sources.js'

const without = await whyNoCluster()
if (without !== undefined) process.stderr.write(`SKIPPED: the guide to the cluster, because ${without}\n`)

const TIMEOUT_MS = 600_000
/** The last release whose cluster needed make-secrets.sh before its start. */
const RELEASE_0_5 = '7756aa81'
const END_OF_STEP = '--- exit code'

const steps = snippetsOfPage('docs/guide/cluster.md')
  .flatMap(({ code }) => code.split(/^\$ /m).slice(1))
  .map((step) => step.trim().split('\n'))
  .map(([command, ...lines]) => ({ command: command!, printed: lines.join('\n') }))

/** Copies the files that Compose needs besides the images. `shell` runs commands of the page there, on free ports. */
const createClone = async (compose: string) => {
  const cwd = await mkdtemp(join(tmpdir(), 'sojourn-guide-'))
  for (const name of ['docker-compose.yml', 'deploy']) await cp(join(ROOT, name), join(cwd, name), { recursive: true })
  const ports = [await freePort(), await freePort(), await freePort()].map(String)
  const env = { SERVER_IMAGE, SHOP_IMAGE, SHOP_EU_PORT: ports[0], SHOP_US_PORT: ports[1], SHOP_AP_PORT: ports[2] }
  const shell = (script: string) => {
    const local = script.replaceAll('docker compose', compose).replace(/:300(\d)/g, (_, n) => `:${ports[n - 1]}`)
    // A loop of the page must not outlive a failed test.
    return output('timeout', [String(TIMEOUT_MS / 1_000), 'sh', '-c', local], { cwd, env })
  }
  onTestFinished(() => shell('docker compose down -v -t 2').then(() => rm(cwd, { recursive: true })), TIMEOUT_MS)
  return { cwd, shell }
}

describe.skipIf(without !== undefined)('[CLUSTER-7] the guide to the cluster', { timeout: TIMEOUT_MS }, () => {
  beforeAll(buildImages, TIMEOUT_MS)

  describe.each(['docker compose', 'docker-compose'])('with %s', async (compose) => {
    const isInstalled =
      without === undefined && (await has('sh', ['-c', `${compose} version`], `the guide with ${compose}`))

    it.runIf(isInstalled)('each command prints what the page shows, in a clone without secrets', async () => {
      const { cwd, shell } = await createClone(compose)
      const script = steps.map(({ command }) => `${command}\necho "${END_OF_STEP} $?"`).join('\n')
      const results = [
        ...(await shell(`exec 2>&1\n${script}`)).matchAll(new RegExp(`(.*?)${END_OF_STEP} (\\d+)`, 'gs')),
      ]
      expect(results).toHaveLength(steps.length)
      for (const [index, { command, printed }] of steps.entries()) {
        const [, text, code] = results[index]!
        for (const part of printed.split('…')) expect(text, command).toContain(part)
        expect(code, `${command}\n${text}`).toBe(printed.includes('QUORUM_UNMET') ? '5' : '0')
      }
      const { uid, mode } = await stat(join(cwd, 'secrets'))
      expect([uid, mode & 0o777]).toEqual([process.getuid!(), 0o700])
    })

    it.runIf(isInstalled)('a running cluster of 0.5.0 keeps its secrets and its logins', async () => {
      const { cwd, shell } = await createClone(compose)
      const previous = await output('git', ['show', `${RELEASE_0_5}:docker-compose.yml`], { cwd: ROOT })
      await writeFile(join(cwd, 'previous.yml'), previous)
      await shell('sh deploy/make-secrets.sh && docker compose -f previous.yml up -d')
      const secrets = await shell('cat secrets/*')
      await eventually(() => shell("curl -sf -c cookies.txt -X POST 'localhost:3001/login?user=ada'"), 'the login')

      await shell('docker compose up -d')
      expect(await eventually(() => shell('curl -sf -b cookies.txt localhost:3001'), 'the shop')).toContain('"ada"')
      expect(await shell('cat secrets/*')).toBe(secrets)
      expect(await shell('docker compose exec -T server-eu cat /run/secrets/link_secret')).toBe(
        await shell('cat secrets/link_secret'),
      )
    })
  })
})
