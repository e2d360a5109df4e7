/** Logins and ends by subject through a client, also over lost connections. */
import type { SojournError } from '@sojourn/core'
import type { Replica } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { codeOf } from '#support/refusal.js'
import { openRegions } from '#support/regions/region.js'
import { Gate, Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

const subjectKey = 'a key for subjects, of the tests'

const handlesOf = async (replica: Replica, subject: string): Promise<string[]> => {
  const handles: string[] = []
  for await (const { handle } of replica.sessionsOf(subject)) handles.push(handle)
  return handles
}

describe('a lost connection during logins and logouts', () => {
  it('[NET-3] a login, a rotation and an end are retried at the same server after a lost connection, and applied once', async () => {
    const gate = new Gate()
    const served = await opened.serve({ around: gate.around, region: { subjectKey } })
    const { proxy, replica } = served
    const client = await opened.connect({ url: served.url })
    const [guest, other] = [await client.create({ n: 1 }), await client.create({ n: 2 })]
    const [own, stale] = [await client.create({}, { subject: 'eve' }), await client.create({}, { subject: 'eve' })]
    const { commits } = replica.status().totals
    gate.shut()
    const calls = [
      client.elevate(guest.id, { subject: 'ada', device: 'phone' }),
      client.rotate(other.id, { grace: '1h' }),
    ] as const
    const end = client.endOthers(own.id, { reason: 'revoked' })
    await until(() => gate.held === 3, 'the calls to be under way')
    proxy.cut()
    await until(() => client.status().url === undefined, 'the connection to be lost')
    proxy.heal()
    await until(() => served.listener.status().totals.answeredFromMemory === 3, 'the calls to come again')
    gate.open()
    const [login, rotated] = await Promise.all(calls)
    expect(await replica.get(login.id)).toMatchObject({ data: { n: 1 }, subject: 'ada', device: 'phone' })
    expect(await replica.get(guest.id)).toBeUndefined()
    // If it were done twice, the caller would have the second id, and the first would differ.
    expect((await replica.get(rotated.id))!.id).toBe(rotated.id)
    expect(await replica.get(other.id)).toBeDefined()
    expect(await end).toMatchObject({ ended: 1 })
    expect(await replica.isLive(stale.handle)).toBe(false)
    // A login, a rotation, a cutoff and the end caused by it.
    await until(() => replica.status().totals.commits === commits + 4, 'the commits')
  })

  it('a login and a rotation in flight are repeated if the server restarts, and apply once', async () => {
    const gate = new Gate()
    const served = await opened.serve({ around: gate.around, region: { subjectKey } })
    const client = await opened.connect({ url: served.url })
    const [guest, other] = [await client.create({}), await client.create({})]
    gate.shut()
    const calls = Promise.all([client.elevate(guest.id, { subject: 'ada' }), client.rotate(other.id)])
    await until(() => gate.held === 2, 'the calls to be under way')
    const { head } = served.replica.status()
    await served.restart()
    await until(() => gate.held === 4, 'the calls to be repeated')
    gate.open()
    const [login, rotated] = await calls
    expect(served.replica.status().head).toBe(head)
    expect(await client.get(login.id)).toMatchObject({ handle: guest.handle, subject: 'ada' })
    expect(await client.get(rotated.id)).toMatchObject({ handle: other.handle })
    expect(await client.get(guest.id)).toBeUndefined()
  })

  it('isLive and the calls that end other sessions are retried at another server after a lost connection', async () => {
    const gate = new Gate()
    const regions = opened.add(await openRegions(['eu', 'us']))
    const eu = await opened.serve({ on: regions.eu, around: gate.around })
    const us = await opened.serve({ on: regions.us })
    const client = await opened.connect({ urls: [eu.url, us.url] })
    const [own, second] = [await client.create({}, { subject: 'ada' }), await client.create({}, { subject: 'ada' })]
    const [eve, bob] = [await client.create({}, { subject: 'eve' }), await client.create({})]
    await regions.settled()
    gate.shut()
    const calls = Promise.all([
      client.endOthers(own.id),
      client.endSubject('eve'),
      client.endHandle(bob.handle),
      client.isLive(own.handle),
    ])
    await until(() => gate.held === 4, 'the calls to be under way')
    eu.proxy.cut()
    const [others, subject, handle, isLive] = await calls
    for (const { regions: held } of [others, subject, handle]) expect(held).toMatchObject({ us: 'held' })
    expect(isLive).toBe(true)
    expect(client.status().region).toBe('us')
    gate.open()
    await regions.settled()
    for (const { handle: key } of [second, eve, bob]) expect(await us.replica.isLive(key)).toBe(false)
    expect(await handlesOf(us.replica, 'ada')).toEqual([own.handle])
  })

  it("[NET-3] a scan of a subject's sessions fails with CONNECTION_LOST if its connection is lost", async () => {
    const { url, proxy, replica } = await opened.serve({ region: { subjectKey } })
    for (let n = 0; n < 600; n++) await replica.create({ n }, { subject: 'ada' })
    const client = await opened.connect({ url, whenUnavailable: 'wait' })
    const scan = async () => {
      let seen = 0
      for await (const _ of client.sessionsOf('ada')) {
        if (++seen !== 256) continue
        proxy.cut()
        await until(() => client.status().url === undefined, 'the connection to be lost')
        proxy.heal()
      }
    }
    expect(await codeOf(scan())).toMatchObject({ code: 'CONNECTION_LOST' })
  })
})

describe('logins and subjects through a client', () => {
  it('the error for an unmet quorum at a login carries the session with its new id, handle and subject', async () => {
    await using regions = await openRegions(['eu', 'us', 'ap'])
    const { url } = await opened.serve({ on: regions.eu })
    const client = await opened.connect({ url })
    const guest = await client.create({ n: 1 })
    await regions.cutOff('eu')
    const login = client.elevate(guest.id, { subject: 'ada', device: 'phone', write: 'majority', timeout: 20 })
    const error = (await codeOf(login)) as SojournError
    expect(error).toMatchObject({ code: 'QUORUM_UNMET', need: 2, got: 1, mayHaveApplied: true })
    expect(error.session).toMatchObject({ handle: guest.handle, data: { n: 1 }, subject: 'ada', device: 'phone' })
    expect(await client.get((error.session as { id: string }).id)).toMatchObject({ subject: 'ada' })
  })

  it("[BUDGET-1] scans of a subject count against the connection's scan limit until they end", async () => {
    const served = await opened.serve({ region: { subjectKey }, limits: { maxScans: 2 } })
    for (let n = 0; n < 300; n++) await served.replica.create({ n }, { subject: 'ada' })
    const client = await opened.connect({ url: served.url })
    const scans = [client.sessionsOf('ada'), client.sessions()].map((all) => all[Symbol.asyncIterator]())
    for (const scan of scans) await scan.next()
    const third = client.sessionsOf('ada')[Symbol.asyncIterator]()
    expect(await codeOf(third.next())).toMatchObject({ code: 'OVERLOADED', limit: 2 })
    for (const scan of scans) await scan.return!()
    await until(() => served.listener.status().kept.scans === 0, 'the scans to be left')
    let count = 0
    for await (const _ of client.sessionsOf('ada')) count++
    expect(count).toBe(300)
    expect(served.listener.status().kept.scans).toBe(0)
  })

  it('[BUDGET-1] reads with `after`, and ends by handle or subject, count against maxQuorums', async () => {
    const gate = new Gate()
    const served = await opened.serve({ around: gate.around, region: { subjectKey }, limits: { maxQuorums: 4 } })
    const client = await opened.connect({ url: served.url })
    const { id, handle, written } = await client.create({}, { subject: 'ada' })
    gate.shut()
    const calls = [
      client.get(id, { after: written! }),
      client.endOthers(id),
      client.endHandle(handle),
      client.endSubject('ada'),
    ]
    await until(() => gate.held === 4, 'the calls to be under way')
    expect(served.listener.status().kept.quorums).toBe(4)
    expect(await codeOf(client.endSubject('eve'))).toMatchObject({ code: 'OVERLOADED', limit: 4 })
    gate.open()
    await Promise.all(calls)
    expect(served.listener.status().kept.quorums).toBe(0)
  })
})
