/** Follows the Compose cluster of docs/operations/servers.md on a real engine, with each installed command of Compose. */
import { cp, mkdir, mkdtemp, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { emptyDirectory, snippetsOfPage } from '#support/pages/snippets.js'
import { has, output } from '#support/processes/program.js'
import { buildImages, eventually, SERVER_IMAGE, SHOP_IMAGE, whyNoCluster } from '#support/services/cluster.js'
import { ROOT, readSource } from '#support/sources.js'

const without = await whyNoCluster()
if (without !== undefined) process.stderr.write(`SKIPPED: the guide to the cluster, because ${without}\n`)

const TIMEOUT_MS = 1_200_000
/** The last release whose cluster needed make-secrets.sh before its start. */
const RELEASE_0_5 = '7756aa81'
const END_OF_STEP = '--- exit code'

const PAGE = 'docs/operations/servers.md'
/** The ports that the cluster and the app use on this machine. */
const HOST_PORT = /\b(300[0-3]|75[1-4][12])\b/g

/** An app on the host, which uses the published client ports. */
const CLIENT_APP = `import { readFileSync } from 'node:fs'
import express from 'express'
import { connect } from 'sojourn'
import { session } from 'sojourn/express'

const sessions = await connect({
  urls: ['ws://127.0.0.1:7511', 'ws://127.0.0.1:7521', 'ws://127.0.0.1:7531'],
  token: readFileSync(process.env.TOKEN_FILE ?? 'shop_token', 'utf8'),
})

const app = express()
app.use(session({ sessions, signed: false }))
app.get('/', (req, res) => {
  req.session.views = (req.session.views ?? 0) + 1
  res.json({ views: req.session.views, server: sessions.status().region })
})
app.listen(3000)
`

/** A benchmark, and a failover of that app. */
const CLIENT_STEPS = `$ on eu sojourn bench --url ws://127.0.0.1:7401 --duration 5s --level local
Level local, 32 at a time, 512 sessions of 1000 bytes
…
$ on eu sojourn bench --url ws://127.0.0.1:7401 --duration 5s --level majority
Level majority, 32 at a time, 512 sessions of 1000 bytes
…
$ TOKEN_FILE=secrets/shop_token node ../shop/client.mjs & APP=$!
$ until curl -s -c ../shop/cookies.txt localhost:3000; do sleep 1; done
{"views":1,"server":"eu"}
$ docker compose stop server-eu
$ curl -s -b ../shop/cookies.txt localhost:3000
{"views":2,"server":"us"}
$ kill $APP
$ docker compose up -d
`

/** The indented lines of the comment in the fourth region's file. */
const FOURTH_REGION_STEPS = readSource('deploy/compose-fourth-region.yml')
  .text.match(/(?<=^# {3}).*\n/gm)!
  .join('')

/** The change of a token, as the comment in docker-compose.yml describes it. */
const TOKEN_STEPS = `$ OLD=$(cat secrets/shop_token)
$ rm -f secrets/shop_token secrets/tokens.txt
$ docker compose up -d
$ docker compose restart
$ until curl -sf -b cookies.txt localhost:3001; do sleep 2; done
{ "region": "eu", "user": "ada", …
$ until on eu sojourn status --check; do sleep 2; done
$ curl -s -X POST localhost:7511/calls -H "Authorization: Bearer $OLD"
{"error":{…"code":"TOKEN_REFUSED"…
`

const transcripts = snippetsOfPage(PAGE).flatMap(({ mark, code }) =>
  mark === 'run: transcript of the cluster' ? code : [],
)
// The page's last transcript stops the cluster.
transcripts.splice(-1, 0, CLIENT_STEPS, FOURTH_REGION_STEPS, TOKEN_STEPS)
const consoleUrl = readSource(PAGE).text.match(/http:\S+:7512\/console\//)![0]
const steps = transcripts
  .flatMap((code) => code.split(/^\$ /m).slice(1))
  .map((step) => step.trim().split('\n'))
  .map(([command, ...lines]) => ({ command: command!, printed: lines.join('\n') }))
// During the partition, check that only the larger side reaches a majority.
const createAt = (port: number) =>
  `curl -s localhost:${port}/calls/create -H "Authorization: Bearer $(cat secrets/shop_token)" -d '{"data": {}, "options": {"write": "majority"}}' -w '%{http_code}'`
steps.splice(
  steps.findIndex(({ command }) => command.startsWith('docker network disconnect')) + 1,
  0,
  { command: createAt(7511), printed: '}\n200' },
  { command: createAt(7531), printed: 'QUORUM_UNMET…1 of the 2 regions needed answered' },
)
// Before the page's last command stops the cluster, check the console and the tokens.
steps.splice(
  -1,
  0,
  { command: `curl -sf ${consoleUrl}`, printed: 'Sojourn console' },
  { command: 'curl -si localhost:7512/status', printed: '401 Unauthorized' },
  { command: 'curl -si -X POST localhost:7541/calls', printed: '401 Unauthorized' },
  { command: 'echo blog:read:a-token-of-the-blog >> secrets/tokens.txt && docker compose up -d', printed: '' },
  {
    command: "until curl -sf localhost:7512/status -H 'Authorization: Bearer a-token-of-the-blog'; do sleep 2; done",
    printed: '',
  },
)

/**
 * Copies the files that Compose needs besides the images, and puts an app beside them. `shell` runs commands of
 * the page there, on free ports.
 */
const createClone = async (compose: string) => {
  const parent = await emptyDirectory()
  // Compose names the project after its folder.
  const cwd = await mkdtemp(join(parent, 'sojourn-guide-'))
  for (const name of ['docker-compose.yml', 'deploy']) await cp(join(ROOT, name), join(cwd, name), { recursive: true })
  await mkdir(join(parent, 'shop'))
  const files = {
    'deploy/compose-ports.env': readSource('deploy/compose-ports.env').text,
    '../shop/client.mjs': CLIENT_APP,
  }
  const ports: Record<string, string> = {}
  for (const port of [...transcripts, ...Object.values(files)].join().match(HOST_PORT)!)
    ports[port] ??= String(await freePort())
  const onFreePorts = (text: string) => text.replace(HOST_PORT, (port) => ports[port]!)
  for (const [name, text] of Object.entries(files)) await writeFile(join(cwd, name), onFreePorts(text))
  const env = {
    SERVER_IMAGE,
    SHOP_IMAGE,
    SHOP_EU_PORT: ports[3001],
    SHOP_US_PORT: ports[3002],
    SHOP_AP_PORT: ports[3003],
  }
  const shell = (script: string) => {
    const local = onFreePorts(script.replaceAll('docker compose', compose))
    // A loop of the page must not outlive a failed test.
    return output('timeout', [String(TIMEOUT_MS / 1_000), 'sh', '-c', local], { cwd, env })
  }
  onTestFinished(() => shell('docker compose down -v -t 2').then(() => rm(parent, { recursive: true })), TIMEOUT_MS)
  return { cwd, shell }
}

describe.skipIf(without !== undefined)('the guide to the cluster', { timeout: TIMEOUT_MS }, () => {
  beforeAll(buildImages, TIMEOUT_MS)

  describe.each(['docker compose', 'docker-compose'])('with %s', async (compose) => {
    const isInstalled =
      without === undefined && (await has('sh', ['-c', `${compose} version`], `the guide with ${compose}`))

    it.runIf(isInstalled)('each command prints what the page shows, in a clone without secrets', async () => {
      const { cwd, shell } = await createClone(compose)
      const script = steps.map(({ command }) => `${command}\necho "${END_OF_STEP} $?"`).join('\n')
      // If a loop of the page does not end, transcript.txt shows why.
      const results = [
        ...(await shell(`{\n${script}\n} 2>&1 | tee transcript.txt`)).matchAll(
          new RegExp(`(.*?)${END_OF_STEP} (\\d+)`, 'gs'),
        ),
      ]
      expect(results).toHaveLength(steps.length)
      for (const [index, { command, printed }] of steps.entries()) {
        const [, text, code] = results[index]!
        for (const part of printed.split('…')) expect(text, command).toContain(part)
        expect(code, `${command}\n${text}`).toBe('0')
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
