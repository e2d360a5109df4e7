/** Two regions of several servers each, with PostgreSQL, as docker-compose.scale.yml runs them. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { output, run } from '#support/processes/program.js'
import {
  buildImages,
  composeCommand,
  eventually,
  POSTGRES_IMAGE,
  portOf,
  SERVER_IMAGE,
  SHOP_IMAGE,
  whyNoCluster,
  whyNoDatabase,
} from '#support/services/cluster.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const without = (await whyNoCluster()) ?? (await whyNoDatabase())
if (without !== undefined)
  process.stderr.write(`SKIPPED: the test of several servers in containers, because ${without}\n`)

const MINUTES = 60_000
/** Purchases of each visitor after a change. */
const SOME = 20

/** Buys more and more tea. */
class Visitor {
  readonly browser = new Browser()
  readonly user: string
  /** Requests without an answer. */
  readonly failed: unknown[] = []
  /** Answers that lack the login or what was bought. */
  readonly wrong: unknown[] = []
  readonly #url: string
  #bought = 0
  /** Failed orders, which may have been made. */
  #uncertain = 0
  #isLeaving = false
  #visit: Promise<void> | undefined

  constructor(url: string, user: string) {
    this.#url = url
    this.user = user
  }

  async start(): Promise<void> {
    await this.browser.json('POST', `${this.#url}/login?user=${this.user}`)
    this.#visit = this.#buy()
  }

  async #buy(): Promise<void> {
    while (!this.#isLeaving)
      try {
        const { added } = await this.browser.json('POST', `${this.#url}/cart/tea`).catch((error: unknown) => {
          this.#uncertain++
          throw error
        })
        this.#bought += added.tea
        const { user, cart } = await this.browser.json('GET', this.#url)
        const isRight = cart.tea >= this.#bought && cart.tea <= this.#bought + this.#uncertain
        if (user !== this.user || !isRight) this.wrong.push({ user, cart, bought: this.#bought })
      } catch (error) {
        this.failed.push(error)
      }
  }

  async more(): Promise<void> {
    const enough = this.#bought + SOME
    await until(
      () => this.#bought >= enough,
      () => `more tea, after ${this.failed.join()}`,
    )
  }

  async leave(): Promise<void> {
    this.#isLeaving = true
    await this.#visit
  }
}

describe.skipIf(without !== undefined)(
  `several servers in containers${without ? ` (skipped: ${without})` : ''}`,
  () => {
    let directory: string
    let command: readonly string[]

    const compose = (...args: readonly string[]): Promise<string> => {
      const options = ['-f', join(ROOT, 'docker-compose.scale.yml'), '-p', `sojourn-scale-${process.pid}`]
      const env = { SECRETS: directory, SERVER_IMAGE, SHOP_IMAGE, POSTGRES_IMAGE, SHOP_EU_PORT: '', SHOP_US_PORT: '' }
      return output(command[0]!, [...command.slice(1), ...options, ...args], { env })
    }
    const containersOf = async (service: string) => (await compose('ps', '-q', service)).split('\n')
    const shopOf = async (region: string) =>
      `http://127.0.0.1:${await portOf((await containersOf(`shop-${region}`))[0]!, 3000)}`

    /** Waits until so many servers of eu run all of its shards. */
    const served = (count: number) =>
      eventually(async () => {
        const [container] = await containersOf('server-eu')
        const args = ['exec', container!, 'sojourn', 'status', '--json', '--token-file', '/run/secrets/admin_token']
        const { servers, shards } = JSON.parse((await run('docker', args)).stdout).regions.eu
        const counts = servers.map((server: { shards: number[] }) => server.shards.length)
        if (counts.length === count && !counts.includes(0) && counts.reduce((a: number, b: number) => a + b) === shards)
          return true
        throw new Error(`the servers run ${counts.join()} of ${shards} shards`)
      }, `${count} servers to run all shards`)

    const scaleTo = async (count: number) => {
      await compose('up', '-d', '--no-build', '--scale', `server-eu=${count}`)
      await served(count)
    }

    beforeAll(async () => {
      command = (await composeCommand())!
      directory = await mkdtemp(join(tmpdir(), 'sojourn-scale-'))
      await output('sh', [join(ROOT, 'deploy/make-secrets.sh'), directory])
      await buildImages()
      await scaleTo(3)
    }, 10 * MINUTES)
    afterAll(async () => {
      await compose('down', '-v', '-t', '2')
      await rm(directory, { recursive: true, force: true })
    }, MINUTES)

    it(
      'users stay logged in while servers join, leave and are killed',
      async () => {
        const shops = [await shopOf('eu'), await shopOf('us')]
        for (const url of shops)
          await until(
            () =>
              fetch(`${url}/healthz`).then(
                ({ ok }) => ok,
                () => false,
              ),
            `the shop at ${url}`,
          )
        const visitors = Array.from({ length: 6 }, (_, n) => new Visitor(shops[n % 2]!, `user${n}`))
        const all = (act: (visitor: Visitor) => Promise<void>) => Promise.all(visitors.map(act))
        await all((visitor) => visitor.start())
        for (const count of [5, 2]) {
          await scaleTo(count)
          await all((visitor) => visitor.more())
        }
        expect(visitors.flatMap(({ failed }) => failed)).toEqual([])

        await output('docker', ['kill', (await containersOf('server-eu'))[1]!])
        await all((visitor) => visitor.more())
        await all((visitor) => visitor.leave())
        expect(visitors.flatMap(({ wrong }) => wrong)).toEqual([])
        for (const url of shops)
          for (const { browser, user } of visitors) expect((await browser.json('GET', url)).user).toBe(user)
      },
      5 * MINUTES,
    )
  },
)
