/** Checks that a directory belongs to one region, and that two processes with one region name are detected. */
import { rm } from 'node:fs/promises'
import { openReplica, type Replica, type ReplicaOptions } from '@sojourn/replica'
import { fillStore, levelEngine } from '@sojourn/store'
import { afterEach, describe, expect, it } from 'vitest'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, listen, open, refuses, temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const FAST = { heartbeat: 50, timeout: '1s', maxReconnectDelay: 100, digestInterval: '1h' } as const
const linked = (more: Partial<ReplicaOptions>): Promise<Replica> => open({ secret: SECRET, links: FAST, ...more })
const urlOf = ({ address }: Replica): string => `ws://127.0.0.1:${address!.port}`

describe('the region of a directory', () => {
  it('a directory cannot be opened as another region, and the error explains how to restore it there', async () => {
    const location = await temporary()
    const eu = await open({ location })
    const { id } = await eu.create({ kept: 1 })
    await eu.close()
    await refuses(openReplica({ region: 'us', location }), 'STORE_FOREIGN')
    const text = await openReplica({ region: 'us', location }).catch((error: Error) => error.message)
    expect(text).toContain('belongs to region "eu", and cannot be opened as "us"')
    expect(text).toContain('sojourn restore <file> --from-region eu')
    const again = await open({ location })
    expect((await again.get(id))?.data).toEqual({ kept: 1 })
  })

  it('a backup of one region can be restored into another, and both then replicate their own writes', async () => {
    const locations = [await temporary(), await temporary()] as const
    const ap = await linked({ region: 'ap', listen: { port: 0 }, peers: { eu: null, us: null } })
    const peers = (others: readonly string[]) =>
      Object.fromEntries([['ap', urlOf(ap)], ...others.map((name) => [name, null])]) as Record<string, string | null>
    const eu = await linked({ region: 'eu', location: locations[0], peers: peers(['us']) })
    const { id } = await eu.create({ from: 'eu' })
    const rows = []
    for await (const chunk of eu.rows()) rows.push(chunk)
    const copied = (async function* () {
      yield* rows
    })()
    await rm(locations[1], { recursive: true })
    await fillStore(levelEngine, locations[1], copied, { region: 'us', isForeign: true })
    const us = await linked({ region: 'us', location: locations[1], peers: peers(['eu']) })
    expect((await us.get(id))?.data).toEqual({ from: 'eu' })
    await until(() => ap.status().links.us?.state === 'live' && ap.status().links.eu?.state === 'live', 'the links')
    // Writes of eu and us reach ap, and are acknowledged.
    await eu.update(id, { n: 1 }, { write: 2, timeout: '5s' })
    await us.update(id, { m: 1 }, { write: 2, timeout: '5s' })
    await until(async () => {
      const data = (await ap.get(id))?.data
      return data?.n === 1 && data.m === 1
    }, 'both writes at ap')
  })
})

describe('duplicate region names', () => {
  const twins = async () => {
    const us = await linked({ region: 'us', listen: { port: 0 }, peers: { eu: null } })
    const emitted = listen(us, 'link')
    const first = await linked({ region: 'eu', peers: { us: urlOf(us) } })
    await until(() => us.status().links.eu?.state === 'live', 'the first one')
    const second = await linked({ region: 'eu', peers: { us: urlOf(us) } })
    await until(() => second.status().takenAt.length > 0, 'the second one to be refused')
    return { us, first, second, emitted }
  }

  it('if two processes claim one region name, the first keeps its links, and the second is told why it is refused', async () => {
    const { us, first, second, emitted } = await twins()
    await until(() => first.status().links.us?.state === 'live' && us.status().links.eu?.state === 'live', 'the link')
    expect(emitted).toContainEqual([
      'link',
      expect.objectContaining({ region: 'eu', state: 'refused', code: 'LINK_REGION_TAKEN' }),
    ])
    expect(second.status()).toMatchObject({ takenAt: ['us'] })
    expect(first.status().takenAt).toEqual([])
    // The peer stores and acknowledges the writes of the first, however often the second tries to connect.
    const attempts = us.status().links.eu!.failures.LINK_REGION_TAKEN ?? 0
    await until(() => (us.status().links.eu!.failures.LINK_REGION_TAKEN ?? 0) > attempts + 2, 'more knocks')
    const { id } = await first.create({ by: 'the first' }, { write: 'all', timeout: '5s' })
    expect((await us.get(id))?.data).toEqual({ by: 'the first' })
    expect(us.status().vector[first.status().replica]).toBe(first.status().head)
  })

  it('peers accept a second process with the same region name once the first one has closed', async () => {
    const { us, first, second } = await twins()
    await first.close()
    await until(() => second.status().links.us?.state === 'live', 'the second one')
    await until(() => second.status().takenAt.length === 0, 'it to know')
    const { id } = await second.create({ by: 'the second' }, { write: 'all', timeout: '5s' })
    expect((await us.get(id))?.data).toEqual({ by: 'the second' })
  })

  it('a process that restarts repeatedly is not reported as a duplicate of its region', async () => {
    const us = await linked({ region: 'us', listen: { port: 0 }, peers: { eu: null } })
    const emitted = listen(us, 'link')
    const location = await temporary()
    for (let n = 0; n < 4; n++) {
      const eu = await linked({ region: 'eu', location, peers: { us: urlOf(us) } })
      await until(() => eu.status().links.us?.state === 'live', 'the link')
      await eu.close()
    }
    expect(emitted.filter(([, change]) => 'code' in change && change.code === 'LINK_REGION_TAKEN')).toEqual([])
  })
})
