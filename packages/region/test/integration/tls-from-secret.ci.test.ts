/** Three running regions switch to TLS from the secret, and rotate that secret, while they serve writes. */
import type { RegionOptions } from '@sojourn/region'
import { afterEach, expect, it, onTestFinished } from 'vitest'
import { overheard } from '#support/hostile/wire-tap.js'
import { CertificateDirectory } from '#support/regions/certificates.js'
import { FROM_SECRET, LONG_SECRET, OTHER_SECRET } from '#support/regions/from-secret.js'
import { linked, type ManyProcesses, regionsOf } from '#support/regions/processes.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

type Options = Partial<RegionOptions>

const SHARDS = 2
const MARKER = 'the marker of what is secret'

const opened = new Opened()
afterEach(() => opened.close())

/** Opens three linked regions. Each keeps incrementing its own counter in one session, at the level `write`. */
const openBusyRegions = async (options: Options, scheme: string, write: 'local' | 'majority') => {
  const common = { shards: SHARDS, secret: LONG_SECRET }
  const regions = Object.values(await regionsOf(opened, ['eu', 'us', 'ap'], common, scheme))
  const allLinked = () => Promise.all(regions.map((region) => linked(region, SHARDS)))
  for (const region of regions) await region.join(options)
  await allLinked()
  const counts: Record<string, number> = { eu: 0, us: 0, ap: 0 }
  const { id } = await regions[0]!.processes[0]!.create({ ...counts }, { write: 'all', timeout: '30s' })
  const failures: unknown[] = []
  let isStopping = false
  const keepWriting = async ({ name, processes }: ManyProcesses) => {
    while (!isStopping) {
      await processes.at(-1)!.increment(id, `/${name}`, 1, { write, timeout: '30s' })
      counts[name]!++
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  }
  const writing = Promise.all(regions.map((region) => keepWriting(region).catch((error) => failures.push(error))))
  const stop = () => {
    isStopping = true
    return writing
  }
  opened.add({ close: async () => void (await stop()) })
  /** Waits until each region has confirmed a write that began after this call. */
  const flows = async () => {
    const before = { ...counts }
    await until(() => failures.length > 0 || regions.every(({ name }) => counts[name]! > before[name]! + 1), 'writes')
    expect(failures).toEqual([])
  }
  return {
    regions,
    allLinked,
    /** Replaces the process of a region, as a rolling deploy does. */
    async restart(region: ManyProcesses, next: Options) {
      const old = region.processes[0]!
      await region.join(next)
      await region.leave(old)
      await flows()
    },
    async expectAllWrites() {
      await allLinked()
      await stop()
      expect(failures).toEqual([])
      for (const { processes } of regions)
        expect((await processes[0]!.get(id, { read: 'all', timeout: '30s' }))!.data).toEqual(counts)
    },
  }
}

it('regions switch from ws:// one by one, and each pair stays linked', async () => {
  const { regions, restart, allLinked, expectAllWrites } = await openBusyRegions({}, 'ws:', 'majority')
  const switched = new Set<ManyProcesses>()
  const optionsOf = (region: ManyProcesses): Options => {
    const urlOf = (peer: ManyProcesses) => (switched.has(peer) ? peer.proxy.url.replace('ws:', 'wss:') : peer.proxy.url)
    const others = regions.filter((other) => other !== region)
    return { ...FROM_SECRET, peers: Object.fromEntries(others.map((peer) => [peer.name, urlOf(peer)])) }
  }
  for (const region of regions) {
    await restart(region, optionsOf(region))
    switched.add(region)
    await allLinked()
  }
  const recordings = regions.map(({ proxy }) => proxy.record())
  // The second round changes the remaining addresses to wss://.
  for (const region of regions) await restart(region, optionsOf(region))
  await regions[0]!.processes[0]!.create({ text: MARKER }, { write: 'all', timeout: '30s' })
  await expectAllWrites()
  const bytes = overheard(recordings.flatMap((recorded) => recorded()))
  expect(bytes.length).toBeGreaterThan(1_000)
  expect(bytes.includes(MARKER)).toBe(false)
})

it('regions switch from certificates: they serve apart meanwhile, and then have all writes', async () => {
  const certificates = await CertificateDirectory.open()
  onTestFinished(() => certificates[Symbol.asyncDispose]())
  const tls = await certificates.issue('any')
  const { regions, restart, expectAllWrites } = await openBusyRegions({ tls }, 'wss:', 'local')
  const [first, ...others] = regions
  await restart(first!, FROM_SECRET)
  const process = first!.processes[0]!
  await until(() => process.status().shards[0]!.replica?.links.us?.lastError?.code === 'LINK_TLS', 'the refusal')
  await until(async () => (await process.health()).isHealthy, 'health')
  for (const region of others) await restart(region, FROM_SECRET)
  await expectAllWrites()
})

it("the manual's rotation of the secret fails no write, and keeps each pair linked", async () => {
  const { regions, restart, allLinked, expectAllWrites } = await openBusyRegions(FROM_SECRET, 'wss:', 'majority')
  for (const secrets of [
    { secret: LONG_SECRET, acceptedSecret: OTHER_SECRET },
    { secret: OTHER_SECRET, acceptedSecret: LONG_SECRET },
    { secret: OTHER_SECRET },
  ])
    for (const region of regions) {
      await restart(region, { ...FROM_SECRET, ...secrets, subjectKey: LONG_SECRET })
      await allLinked()
    }
  await expectAllWrites()
})
