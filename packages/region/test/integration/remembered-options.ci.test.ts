/** Processes that omit options which only a shard's owner applies, as a queue worker does beside an app. */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { hostRegion, type Region, type RegionOptions } from '@sojourn/region'
import { afterEach, describe, expect, it } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { closeOpened, refuses, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(async () => {
  await opened.close()
  await closeOpened()
})

/** Returns a function that joins the region `eu` as another process would, without a keeper. */
const newRegion = async () => {
  const location = join(await temporary(), 'eu')
  const warnings: string[] = []
  const notice = (text: string, code?: string) => void (code === 'SOJOURN_REMEMBERED_OPTIONS' && warnings.push(text))
  const enter = async (options: Partial<RegionOptions> = {}) =>
    opened.add(await hostRegion({ region: 'eu', location, secret: SECRET, ...options }, { notice }))
  return { location, warnings, enter }
}

/** Also opens the peer `us`, which `eu` dials. */
const withPeer = async () => {
  const listen = { host: '127.0.0.1', port: 0 }
  const options = { region: 'us', location: ':memory:', secret: SECRET, listen, peers: { eu: null } }
  const us = opened.add(await hostRegion(options, {}))
  return { ...(await newRegion()), us, peers: { us: `ws://127.0.0.1:${us.address!.port}` } }
}

const runsShard = (region: Region) => until(() => region.membership.shards.own(0)?.isOpen, 'the shard')
const settingsOf = ({ membership }: Region) => {
  const shard = membership.shards.own(0)
  return shard?.isOpen ? shard.replica.runtime.settings : undefined
}
const linksOf = (region: Region) => Object.keys(region.replicas.get(0)!.status().links)

describe('[PROC-30] a process that omits peers', () => {
  it('replicates while the app is down, and gives the shard back when it returns', async () => {
    const { enter, us, peers, warnings } = await withPeer()
    const app = await enter({ peers })
    const { id } = await app.create({ user: 'ada' })
    await app.replicated()
    const worker = await enter()
    await app.close()
    await worker.end(id)
    await worker.replicated()
    expect(await us.get(id)).toBeUndefined()
    expect(warnings).toEqual([expect.stringContaining('the peers us')])
    await runsShard(await enter({ peers }))
  })

  it('gives the shard to an app that has peers, even if it was the first to open the directory', async () => {
    const { enter, peers } = await withPeer()
    await enter()
    await runsShard(await enter({ peers }))
  })

  it('[RIVAL-3] does not tell a peer that it was removed when it adopts other peers', async () => {
    const { enter, us, peers } = await withPeer()
    await (await enter({ peers })).close()
    const worker = await enter()
    const { id } = await worker.create({}, { write: 'all' })
    await enter({ peers: { US: null }, processes: { standby: true } })
    const refusal = await until(() => us.replicas.get(0)!.status().links.eu?.lastError, 'the end of the link')
    expect(refusal.why).toContain('is not a peer')
    expect((await us.get(id))?.id).toBe(id)
  })

  it('runs no shard without the secret, and says how to go on', async () => {
    const { enter, peers } = await withPeer()
    const worker = await enter({ secret: undefined })
    worker.on('fault', () => {})
    const app = await enter({ peers })
    await runsShard(app)
    await worker.close()
    await app.close()
    await expect(enter({ secret: undefined })).rejects.toThrow(/has the peers us.*set peers to {}/)
  })

  it('has the peers that were added and removed at run time, and none after peers: {}', async () => {
    const { enter, peers } = await withPeer()
    const app = await enter({ peers: { ap: null } })
    app.addPeer('us', peers.us)
    app.removePeer('ap')
    await app.create({})
    await app.replicated()
    await app.close()
    const worker = await enter()
    expect(worker.peers).toEqual(peers)
    await worker.close()
    await (await enter({ peers: {} })).close()
    expect(linksOf(await enter())).toEqual([])
  })

  it('dials no peer from a copy of the directory, and the disk has no password of an address', async () => {
    const { enter, location, peers } = await withPeer()
    await (await enter({ peers: { ...peers, ap: peers.us.replace('//', '//proxy:hidden@') } })).close()
    expect(readFileSync(join(location, 'options.note'), 'utf8')).not.toContain('hidden')
    cpSync(location, `${location}-copy`, { recursive: true })
    expect((await enter({ location: `${location}-copy` })).peers).toEqual({ us: null, ap: null })
  })

  it.each([
    ['an earlier release has run it', rmSync],
    ['its entry is damaged', (file: string) => writeFileSync(file, readFileSync(file, 'utf8').replace('us', 'ut'))],
  ])('still counts the peers of a region if %s', async (_, change) => {
    const { enter, location, peers } = await withPeer()
    await (await enter({ peers })).close()
    change(join(location, 'options.note'))
    expect(linksOf(await enter())).toEqual(['us'])
  })

  it('has them and the other options after a split', async () => {
    const { enter } = await newRegion()
    await (await enter({ peers: { us: null }, fsync: 'always' })).close()
    await (await enter({ shards: 2 })).close()
    const worker = await enter()
    expect([worker.peers, settingsOf(worker)?.fsync]).toEqual([{ us: null }, 'always'])
  })
})

describe('[PROC-30] a process that sets peers', () => {
  it('inherits nothing, so a level that needed a former peer does not stop it', async () => {
    const { enter, peers } = await withPeer()
    await (await enter({ peers, consistency: { write: 2 }, reuse: 'end' })).close()
    const app = await enter({ peers: {} })
    expect(settingsOf(app)).toMatchObject({ write: 'local', chosenWrite: undefined, reuse: undefined })
  })

  it('keeps its options beside a job, and replaces what that has stored once it has left', async () => {
    const { enter, location, peers } = await withPeer()
    const stored = () => readFileSync(join(location, 'options.note'), 'utf8')
    const app = await enter({ peers, fsync: 'always' })
    const job = await enter({ peers, consistency: { read: 'all', write: 'all' } })
    await job.close()
    await until(() => stored().includes('always') && !stored().includes('consistency'), 'the options of the app')
    expect(app.levels).toEqual({ read: 'local', write: 'local' })
  })
})

describe('[PROC-30] a process that omits another option of the owner', () => {
  const limits = { maxSessionBytes: 1_000_000, maxRecordBytes: 2_000_000 }

  it('runs the shard with the value that the region had, until a process with peers stores its own', async () => {
    const { enter, us, peers } = await withPeer()
    // It reports that its limits differ.
    us.on('fault', () => {})
    await (await enter({ peers, consistency: { write: 'all' }, fsync: 'always', reuse: 'end', limits })).close()
    const worker = await enter({ consistency: { timeout: '1m' } })
    expect(settingsOf(worker)).toMatchObject({ write: 'all', fsync: 'always', reuse: 'end', limits })
    expect(worker.levels).toEqual({ read: 'local', write: 'all' })
    await worker.create({ text: 'x'.repeat(700_000) })
    await worker.close()
    await (await enter({ fsync: 'everysec' })).close()
    const next = await enter()
    expect(settingsOf(next)).toMatchObject({ write: 'all', fsync: 'always' })
    await next.close()
    await (await enter({ peers })).close()
    expect(settingsOf(await enter())).toMatchObject({ write: 'local', chosenWrite: undefined, fsync: 'everysec' })
  })

  it('serves its own calls at its own levels, as an app does after a rollback of its second region', async () => {
    const { enter, us, peers } = await withPeer()
    const app = await enter({ peers, consistency: { read: 'all', write: 'majority' } })
    const { id } = await app.create({ user: 'ada' })
    await app.close()
    await us.close()
    const rolledBack = await enter()
    await rolledBack.create({})
    await rolledBack.replace(id, { user: 'bob' })
    expect((await rolledBack.get(id))?.data).toEqual({ user: 'bob' })
    await refuses(rolledBack.create({}, { write: 'all', timeout: 50 }), 'QUORUM_UNMET')
    expect(await rolledBack.end(id)).toBe(true)
  })

  it('still asks and awaits the linked regions at its own levels, as a process without any does', async () => {
    const { enter, us, peers } = await withPeer()
    await (await enter({ peers, consistency: { read: 'majority', write: 'majority' } })).close()
    const worker = await enter()
    await until(async () => (await worker.health()).isHealthy && (await us.health()).isHealthy, 'the link')
    const { id } = await us.create({ user: 'ada' })
    expect((await worker.get(id))?.data).toEqual({ user: 'ada' })
    await worker.end(id)
    expect(await us.get(id, { read: 'local' })).toBeUndefined()
  })

  it('opens its shard again if an app with the option joins and stays, but not for a short script', async () => {
    const { enter } = await newRegion()
    const worker = await enter()
    await (await enter({ peers: {}, reuse: 'end' })).close()
    const app = await enter({ peers: {}, limits: { maxSessionBytes: 70_000 } })
    const owner = await until(
      () => [worker, app].find((process) => settingsOf(process)?.limits.maxSessionBytes === 70_000),
      'the limit of the app',
    )
    expect(settingsOf(owner)?.reuse).toBeUndefined()
    await refuses(worker.create({ text: 'x'.repeat(80_000) }), 'SESSION_TOO_LARGE')
  })

  it('inherits nothing from a process without peers, so a rollback takes an option away', async () => {
    const { enter, warnings } = await newRegion()
    await (await enter({ limits: { maxSessionBytes: 8_192 } })).close()
    await (await enter()).create({ text: 'x'.repeat(20_000) })
    expect(warnings).toEqual([])
  })

  it("gets the app's level `local`, and the storage never has `linked`, which the previous release refuses", async () => {
    const { enter, location } = await newRegion()
    const peers = { us: null }
    await (await enter({ peers, consistency: { write: 'local' } })).close()
    const worker = await enter()
    expect(settingsOf(worker)?.chosenWrite).toBe('local')
    await worker.close()
    await (await enter({ peers, consistency: { write: 'linked' } })).close()
    expect(readFileSync(join(location, 'options.note'), 'utf8')).not.toContain('consistency')
  })

  it("does not get fsync: 'never' from a bulk load", async () => {
    const { enter } = await newRegion()
    await (await enter({ peers: {}, fsync: 'never' })).close()
    expect(settingsOf(await enter())?.fsync).toBe('everysec')
  })
})
