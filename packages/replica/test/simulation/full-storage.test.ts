/** Regions whose storage refuses the commits of a peer. */
import type { Replica } from '@sojourn/replica'
import { RegionWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { calmPlan } from '#support/simulation/calm-plan.js'

type Login = { readonly id: string; readonly subject: string }

const LOGOUTS: ((replica: Replica, login: Login) => Promise<unknown>)[] = [
  (replica, { id }) => replica.end(id),
  (replica, { subject }) => replica.endSubject(subject),
  (replica, { id, subject }) => replica.elevate(id, { subject }),
]

const start = async () => {
  const options = { subjectKey: SECRET, links: { maxReconnectDelay: 200 } }
  const world = new RegionWorld(calmPlan(['eu', 'us'], options, { latencyMs: 40 }))
  world.start()
  await world.time.advance(6_000)
  const { time, network, regions } = world
  const done = <T>(call: Promise<T>) => world.runUntilDone(call)
  const login = async (replica: Replica, subject: string): Promise<Login> => ({
    id: (await done(replica.create({ n: 1 }, { subject }))).id,
    subject,
  })
  const read = (replica: Replica, ...logins: Login[]) =>
    done(
      Promise.all(
        logins.map(({ id }) =>
          replica.get(id).then(
            (session) => session?.data.n ?? 'ended',
            ({ code }) => code,
          ),
        ),
      ),
    )
  const fullParts = (name: string) => regions.get(name)!.machine.disk.fullParts
  return {
    time,
    network,
    eu: regions.get('eu')!.replica!,
    us: regions.get('us')!.replica!,
    done,
    login,
    read,
    fullParts,
  }
}

describe('a storage that refuses every write', () => {
  it('two regions that fill during a partition serve all sessions that the other has not changed, and recover', async () => {
    const { time, network, eu, us, done, login, read, fullParts } = await start()
    const [kept, changed, ended] = [await login(eu, 'ada'), await login(eu, 'bob'), await login(eu, 'cy')]
    await time.advance(500)
    network.cut(['eu>us', 'us>eu'], true)
    const onlyInEu = await login(eu, 'di')
    await time.advance(6_000)
    await done(Promise.all([us.update(changed.id, { n: 2 }), us.endSubject('di'), eu.end(ended.id)]))
    for (const name of ['eu', 'us']) fullParts(name).add('journal')
    network.unblockAll()
    const readAll = async (replica: Replica) => (await read(replica, kept, changed, ended, onlyInEu)).join(' ')
    for (const ms of [2_000, 30_000]) {
      await time.advance(ms)
      expect([await readAll(eu), await readAll(us)]).toEqual([
        '1 UNAVAILABLE ended UNAVAILABLE',
        '1 2 UNAVAILABLE UNAVAILABLE',
      ])
    }
    expect(eu.status().links.us).toMatchObject({ state: 'lagging', standing: 'alone' })

    for (const name of ['eu', 'us']) fullParts(name).clear()
    await time.advance(6_000)
    for (const replica of [eu, us]) expect(await readAll(replica)).toBe('1 2 ended ended')
    expect(eu.status().links.us).toMatchObject({ state: 'live', standing: 'level' })
  })

  it('learns of each kind of logout while it refuses, and remembers them in a partition', async () => {
    const { time, network, eu, us, done, login, read, fullParts } = await start()
    const kept = await login(eu, 'ada')
    const logins: Login[] = []
    for (const at of LOGOUTS.keys()) logins.push(await login(eu, `user ${at}`))
    await time.advance(500)
    const faults: string[] = []
    us.on('fault', ({ message }) => faults.push(message))
    fullParts('us').add('journal')
    await done(eu.create({}))
    await time.advance(10_000)
    expect(await read(us, ...logins)).toEqual([1, 1, 1])

    await done(Promise.all(LOGOUTS.map((logOut, at) => logOut(eu, logins[at]!))))
    await time.advance(600)
    const expected = [1, ...LOGOUTS.map(() => 'UNAVAILABLE')]
    expect(await read(us, kept, ...logins)).toEqual(expected)
    network.cut(['eu>us', 'us>eu'], true)
    await time.advance(10_000)
    expect(await read(us, kept, ...logins)).toEqual(expected)
    expect(faults.filter((message) => message.includes('asks that peer for logouts'))).toHaveLength(1)
  })
})
