/** Follows docs/guide/regions.md with its app and its commands, while users shop and a ledger records their writes. */
import { randomBytes } from 'node:crypto'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { Machine } from '#support/pages/regional-shop.js'
import { applyDiff, commandOf, snippetsOfPage } from '#support/pages/snippets.js'
import { EVERYTHING } from '#support/runs.js'
import { until } from '#support/until.js'
import { pause } from '../../nemesis/src/pause.js'

const PAGE = 'docs/guide/regions.md'
const REGIONS = ['eu', 'us', 'ap']
/** The pause between two requests of a user, which limits the load. */
const PACE_MS = EVERYTHING ? 20 : 100
const ITEMS_PER_VISIT = 6

/** A request that changes a session. Its `item` is in the cart afterwards, unless it is a login or a logout. */
interface Write {
  readonly item: string
  readonly machine: Machine
  /** True once a region has confirmed it, unless the page says that it may be lost. */
  mustHold: boolean
}

interface Visit {
  readonly user: string
  readonly writes: Write[]
  cookie: string
}

const snippetWith = (text: string): string => snippetsOfPage(PAGE).find(({ code }) => code.includes(text))!.code

const send = async (machine: Machine, method: string, path: string, { user, cookie }: Omit<Visit, 'writes'>) => {
  const headers = { cookie, 'content-type': 'application/json', 'sec-fetch-site': 'same-origin' }
  const response = await machine.fetch(path, {
    method,
    headers,
    ...(path === '/login' && { body: `{"user":"${user}"}` }),
  })
  if (!response.ok) throw new Error(`status ${response.status}: ${await response.text()}`)
  const shown = (await response.json()) as { user: string | null; cart: string[] }
  return { ...shown, cookie: response.headers.getSetCookie()[0]?.split(';')[0] }
}

/** Users who log in, fill a cart, and log out at every other visit. The global load balancer is `routes`. */
class Traffic {
  readonly routes = new Map<string, Machine>()
  readonly visits: Visit[] = []
  /** The confirmed writes, in the order of their responses. */
  readonly confirmed: Write[] = []
  readonly failures: { readonly visit: Visit; readonly text: string }[] = []
  #shopping: Promise<void>[] = []
  #isStopping = false

  start(): void {
    this.#shopping = [...REGIONS, ...REGIONS].map((home) => this.#shop(home))
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    await Promise.all(this.#shopping)
  }

  /** Waits until each region in the routing has confirmed further writes, with a logout among them. */
  async flows(): Promise<void> {
    const { length } = this.confirmed
    const hasLogout = (region: Machine) =>
      this.confirmed.slice(length).some(({ machine, item }) => machine === region && item === 'logout')
    await until(
      () => [...this.routes.values()].every(hasLogout),
      () => `a logout in each region; failures: ${this.failures.slice(-5).map(({ text }) => text)}`,
    )
  }

  async #shop(home: string): Promise<void> {
    for (let count = 0; !this.#isStopping; count++) {
      const visit = { user: `user-${this.visits.length}`, writes: [], cookie: '' }
      this.visits.push(visit)
      const items = Array.from({ length: ITEMS_PER_VISIT }, (_, index) => `item-${index}`)
      for (const item of ['login', ...items, ...(count % 2 ? [] : ['logout'])]) {
        const machine = this.routes.get(home) ?? [...this.routes.values()][0]!
        const canContinue = await this.#write(visit, { item, machine, mustHold: false })
        await pause(PACE_MS)
        if (!canContinue) break
      }
    }
  }

  async #write(visit: Visit, write: Write): Promise<boolean> {
    const { item, machine } = write
    visit.writes.push(write)
    try {
      const shown = await send(machine, 'POST', item.startsWith('log') ? `/${item}` : `/cart/${item}`, visit)
      if (item !== 'logout') {
        const cart = visit.writes.slice(1).map(({ item }) => item)
        // The user is logged in, and reads their own writes.
        expect(shown).toMatchObject({ user: visit.user, cart })
        visit.cookie = shown.cookie ?? visit.cookie
      }
      write.mustHold = true
      this.confirmed.push(write)
    } catch (error) {
      this.failures.push({ visit, text: `${item} in ${machine.region}: ${error}` })
    }
    return write.mustHold
  }
}

/** Returns the writes that must hold, and that the machine does not show. */
const lostIn = async (machine: Machine, visits: readonly Visit[]): Promise<string[]> => {
  const lost: string[] = []
  for (const visit of visits.filter(({ cookie }) => cookie !== '')) {
    const { user, cart } = await send(machine, 'GET', '/', visit)
    const mayHaveEnded = visit.writes.some(({ item }) => item === 'logout')
    const holds = ({ item }: Write) => {
      if (item === 'logout') return user === null
      return user === null ? mayHaveEnded : user === visit.user && (item === 'login' || cart.includes(item))
    }
    for (const write of visit.writes)
      if (write.mustHold && !holds(write)) lost.push(`${write.item} of ${visit.user} in ${machine.region}`)
  }
  return lost
}

it('[README-1] three embedded regions link over TLS, deploy without a failed request, and keep every replicated write when a machine is lost', {
  timeout: 600_000,
}, async () => {
  const linkPorts = { eu: await freePort(), us: await freePort(), ap: await freePort() }
  const cluster = { secret: randomBytes(32).toString('base64'), linkPorts }
  const firstApp = snippetsOfPage('docs/guide/production.md')[0]!.code
  const app = applyDiff(firstApp, snippetWith('REGION'))
  const checkLinks = (machine: Machine) => machine.shell(snippetWith('status --check'))
  const deployTo = async (region: string, code = app) => {
    const machine = await Machine.create(region, cluster)
    await machine.install(code)
    await machine.start()
    return machine
  }

  // The shop of the previous page has users.
  const eu = await deployTo('eu', firstApp)
  const traffic = new Traffic()
  traffic.routes.set('eu', eu)
  traffic.start()
  onTestFinished(() => traffic.stop())
  await traffic.flows()

  // Link the regions, and route users.
  await eu.install(app)
  await eu.restart()
  const us = await deployTo('us')
  await until(async () => /us → eu +live/.test(await us.shell(commandOf(PAGE, 'status'))), 'the first link')
  const ap = await deployTo('ap')
  await Promise.all([eu, us, ap].map(checkLinks))
  traffic.routes.set('us', us).set('ap', ap)
  await traffic.flows()

  // Deploy a release. To save time, the CI tier deploys all regions at once.
  for (const machines of EVERYTHING ? [[eu], [us], [ap]] : [[eu, us, ap]])
    await Promise.all(
      machines.map(async (machine) => {
        await machine.restart()
        await checkLinks(machine)
      }),
    )
  expect(traffic.failures.map(({ text }) => text)).toEqual([])

  // A link carries writes in order, so `us` has all of these once it shows a later one.
  const replicated = new Set(traffic.confirmed)
  const { cookie } = await send(eu, 'POST', '/login', { user: 'ada', cookie: '' })
  await send(eu, 'POST', '/cart/tea', { user: 'ada', cookie: cookie! })
  await until(async () => (await send(us, 'GET', '/', { user: 'ada', cookie: cookie! })).cart[0], 'the tea in us')

  /** The visits that a machine had served when it was lost. Only their requests may fail. */
  const interrupted = new Set<Visit>()
  const lose = async (lost: Machine, recover: () => Promise<Machine>) => {
    await lost.kill()
    traffic.routes.delete(lost.region)
    for (const visit of traffic.visits) if (visit.writes.some(({ machine }) => machine === lost)) interrupted.add(visit)
    await traffic.flows()
    const machine = await recover()
    await checkLinks(machine)
    traffic.routes.set(machine.region, machine)
    await traffic.flows()
    return machine
  }
  const replacement = await lose(eu, () => deployTo('eu'))
  // The disk of `ap` survives, so all its writes must hold.
  await lose(ap, () => ap.start().then(() => ap))
  await traffic.stop()
  expect(traffic.failures.filter(({ visit }) => !interrupted.has(visit)).map(({ text }) => text)).toEqual([])

  for (const write of traffic.confirmed) if (write.machine === eu && !replicated.has(write)) write.mustHold = false
  const machines = [replacement, us, ap]
  const locations = machines.map((machine) => machine.localize('--location /var/lib/shop/sessions'))
  await us.shell(`./node_modules/.bin/sojourn verify --wait 1m ${locations.join(' ')}`)
  expect(await Promise.all(machines.map((machine) => lostIn(machine, traffic.visits)))).toEqual([[], [], []])

  await Promise.all(machines.map((machine) => machine.kill()))
  expect([eu, ...machines].map(({ printed }) => printed).join('')).not.toMatch(/SOJOURN_(UNSAFE|\w+_LOCATION)/)
})
