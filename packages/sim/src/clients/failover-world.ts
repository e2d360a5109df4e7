/**
 * A world (one simulated run) that checks a client's choice of server, over WebSockets or `fetch`. Each seed plays one
 * situation, with random distances, shards and times. Every call must succeed, unless the situation says otherwise.
 */
import { allSettled } from '@sojourn/core/internal'
import type { UnplannedRunResult } from '../logins/world.js'
import { waysBetween } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import { type ClusterOptions, type ClusterSetting, FailoverCluster, FULL_HOLD_MS, SERVERS } from './failover-cluster.js'

/** The time for a region to give up a silent link, to stop expecting it, and for the client to hear of that. */
const PARTITION_NOTICED_MS = 18_000
/** The time for a client to ask a nearer server again. */
const FAILBACK_MS = 13_000
/** The time for regions to link again. */
const RELINK_MS = 11_000
/** Longer than a client takes to move. */
const STAY_MS = 25_000

type Visit = () => Promise<unknown>

const check = (isTrue: boolean, violation: string): void => {
  if (!isTrue) throw new Error(violation)
}

/** Returns a visit in which one user logs out and another logs in. Both must hold, at once and at the next visit. */
const visitsOf = ({ client }: FailoverCluster): Visit => {
  let ended: string | undefined
  let live: string | undefined
  const checkLogout = async () => check(!ended || !(await client.get(ended)), 'a session is back after its logout')
  return async () => {
    await checkLogout()
    const next = await client.create({})
    if (live) await client.end(live)
    ended = live
    live = next.id
    await checkLogout()
  }
}

const expectStay = async (cluster: FailoverCluster, server: string, ms: number, visit?: Visit): Promise<void> => {
  for (const end = cluster.time.now + ms; cluster.time.now < end; await cluster.after(500)) {
    await visit?.()
    const used = await cluster.serverInUse()
    check(used === server, `the client has left ${server} for ${used}`)
  }
}

const expectMove = async (cluster: FailoverCluster, server: string, ms: number, visit?: Visit): Promise<void> => {
  const { time, random } = cluster
  for (const end = time.now + ms; (await cluster.serverInUse()) !== server; await cluster.after(random.int(1, 1_000))) {
    check(time.now < end, `the client is not at ${server} after ${ms} ms`)
    await visit?.()
  }
}

/** Partitions eu, and makes the client fail over and write there. Then eu accepts clients again. */
const leaveStaleServer = async (cluster: FailoverCluster, next = 'us-1') => {
  const { client, random } = cluster
  const leaver = await client.create({})
  await cluster.after(1_000)
  const heal = cluster.partition()
  await cluster.stopListening('eu-1')
  await expectMove(cluster, next, 0)
  await client.end(leaver.id)
  const newcomer = await client.create({})
  await cluster.after(random.between(0, 20_000))
  await cluster.listen('eu-1')
  const checkWrites = async () => {
    check(!(await client.get(leaver.id)), 'a session is back after its logout')
    check(Boolean(await client.get(newcomer.id)), 'a login is lost')
  }
  return { heal, checkWrites }
}

const returnsAtOnce = (options: ClusterOptions) => async (cluster: FailoverCluster) => {
  await cluster.start(options)
  await leaveStaleServer(cluster, options.servers?.[1])
  await expectMove(cluster, 'eu-1', cluster.setting.transport === 'fetch' ? 0 : FAILBACK_MS)
}

const pauseApp = async (cluster: FailoverCluster, ms: number): Promise<void> => {
  cluster.app.pause()
  await cluster.after(ms)
  cluster.app.resume()
}

/** By the rule that each checks, and by what the client does in it. */
const SITUATIONS = {
  '[NET-23] repeats reads and logouts at the next server if its own is silent': async (cluster) => {
    await cluster.start()
    const { client, random } = cluster
    const reader = await client.create({}, { write: 'all' })
    const leaver = await client.create({}, { write: 'all' })
    if (random.chance(0.5)) cluster.server('eu-1').host.pause()
    else cluster.network.cut(waysBetween(['app'], ['eu-1']), false)
    const logout = cluster.after(random.between(0, 200)).then(() => client.end(leaver.id))
    check((await Promise.all([client.get(reader.id), logout])).every(Boolean), 'a session is missing')
    await expectStay(cluster, 'us-1', STAY_MS, visitsOf(cluster))
  },

  '[NET-23] keeps its server and its write if only the connection has died': async (cluster) => {
    await cluster.start()
    const { id } = await cluster.client.create({ views: 0 })
    cluster.dropConnections()
    check((await cluster.client.increment(id, '/views')).data.views === 1, 'a write was not applied once')
    await expectStay(cluster, 'eu-1', 1_000)
  },

  '[NET-24] leaves an unready server, but not the last one': async (cluster) => {
    await cluster.start()
    for (const [index, name] of SERVERS.entries()) {
      cluster.server(name).region.readiness.stop()
      await expectMove(cluster, SERVERS[index + 1] ?? name, 8_000)
      await expectStay(cluster, SERVERS[index + 1] ?? name, FAILBACK_MS, visitsOf(cluster))
    }
  },

  '[NET-24] prefers a farther server to a stale one': async (cluster) => {
    await cluster.start()
    const { checkWrites } = await leaveStaleServer(cluster)
    await expectStay(cluster, 'us-1', FAILBACK_MS, checkWrites)
    if (cluster.random.chance(0.5)) cluster.server('us-1').region.readiness.stop()
    else await cluster.stopListening('us-1')
    await expectMove(cluster, 'ap-1', 8_000, checkWrites)
  },

  '[NET-24] leaves a server in the minority until the partition has healed': async (cluster) => {
    const levels = [{ read: 'majority' }, { write: 'majority' }, { read: 'majority', write: 'majority' }] as const
    await cluster.start({ consistency: cluster.random.pick(levels) })
    const { client } = cluster
    const heal = cluster.partition()
    const mayFail = () => allSettled([client.create({}).then(({ id }) => client.get(id))])
    await expectMove(cluster, 'us-1', PARTITION_NOTICED_MS, mayFail)
    const visit = visitsOf(cluster)
    await expectStay(cluster, 'us-1', FAILBACK_MS, visit)
    heal()
    await expectMove(cluster, 'eu-1', RELINK_MS + FAILBACK_MS)
    await visit()
  },

  '[NET-24] stays at a partitioned server whose levels are local, even if a call misses its quorum': async (
    cluster,
  ) => {
    await cluster.start()
    cluster.partition()
    const visit = visitsOf(cluster)
    await expectStay(cluster, 'eu-1', STAY_MS, () => cluster.client.create({}, { write: 'majority' }).catch(visit))
  },

  '[NET-24] stays at a server whose writes meet their quorum through a relay': async (cluster) => {
    await cluster.start({ consistency: { write: 'all', timeout: '3s' } })
    cluster.partition(['us-1'])
    await cluster.after(PARTITION_NOTICED_MS)
    await expectStay(cluster, 'eu-1', FAILBACK_MS, visitsOf(cluster))
  },

  '[NET-25] returns to a nearer server once that has caught up': async (cluster) => {
    await cluster.start()
    const { random } = cluster
    const { heal, checkWrites } = await leaveStaleServer(cluster)
    await expectStay(cluster, 'us-1', random.between(6_000, STAY_MS), checkWrites)
    // In some worlds, the writes of us reach eu only through ap. In some, other apps keep writing.
    if (random.chance(0.3)) cluster.partition(['us-1'])
    const { region, host } = cluster.server('us-1')
    const keepWriting = () => void region.create({}).then(() => host.clock.after(50, keepWriting))
    if (random.chance(0.3)) keepWriting()
    heal()
    await expectMove(cluster, 'eu-1', RELINK_MS + FAILBACK_MS, checkWrites)
    await checkWrites()
  },

  '[NET-25] keeps a logout that it makes during its return': async (cluster) => {
    await cluster.start()
    const { client, time, random } = cluster
    const { id } = await client.create({}, { write: 'all' })
    await cluster.stopListening('eu-1')
    await expectMove(cluster, 'us-1', 0)
    await cluster.listen('eu-1')
    // The logout follows the positions of us, and the partition keeps it from eu.
    const { region } = cluster.server('us-1')
    const probeShards = region.probeShards.bind(region)
    let logout: Promise<unknown> | undefined
    region.probeShards = (...args) => {
      cluster.partition()
      logout ??= client.end(id)
      return probeShards(...args)
    }
    await cluster.after(random.between(1_000, 2_000))
    await client.get(id)
    await time.until(() => logout !== undefined, FAILBACK_MS)
    await logout
    await cluster.after(FAILBACK_MS)
    check(!(await client.get(id)), 'a session is back after its logout')
  },

  '[NET-25] returns at once within a region': returnsAtOnce({ servers: ['eu-1', 'eu-2'] }),
  '[NET-25] returns at once to a server that is no peer': returnsAtOnce({ hasPeers: false }),

  '[NET-26] finds a server soon after an outage, and dials at a bounded rate': async (cluster) => {
    await cluster.start({ servers: ['eu-1'] })
    const { client, time, random } = cluster
    const callFor = async (ms: number) => {
      for (const end = time.now + ms; time.now < end; await cluster.after(50)) await client.count().catch(() => {})
    }
    for (let outage = 0; outage < 3; outage++) {
      await cluster.stopListening('eu-1')
      await cluster.after(random.between(10_000, 15_000))
      const { dialCount } = cluster
      await callFor(3_000)
      check(cluster.dialCount - dialCount <= 15, 'the client dials too often')
      await cluster.listen('eu-1')
      await callFor(350)
      await client.count()
    }
  },

  '[NET-27] replaces a dead connection at once after a freeze': async (cluster) => {
    await cluster.start()
    const { client, time, random } = cluster
    cluster.dropConnections()
    await pauseApp(cluster, random.pick([4_000, 20_000, 90_000]))
    const thawedAt = time.now
    await client.create({})
    check(time.now - thawedAt < 100, `the first call took ${Math.round(time.now - thawedAt)} ms`)
    await expectStay(cluster, 'eu-1', 1_000)
  },

  '[NET-27] keeps a connection that has survived a blocked event loop': async (cluster) => {
    await cluster.start()
    const { client, random } = cluster
    for (let turn = 0; turn < 3; turn++) {
      await pauseApp(cluster, random.between(3_000, 6_000))
      await cluster.after(random.pick([0.1, 3, 20]))
    }
    await expectStay(cluster, 'eu-1', 1_000)
    check(client.status().totals.connections <= 1, 'the client has replaced its connection')
  },

  '[NET-24] leaves a full server, and returns only when it has had space for a while': async (cluster) => {
    await cluster.start()
    const visit = visitsOf(cluster)
    const freeSpace = cluster.fillDisk('eu-1')
    await expectMove(cluster, 'us-1', FAILBACK_MS)
    await cluster.restartServer('eu-1')
    await expectStay(cluster, 'us-1', FAILBACK_MS, visit)
    freeSpace()
    await expectStay(cluster, 'us-1', FULL_HOLD_MS - 5_000)
    await expectMove(cluster, 'eu-1', 10_000 + FAILBACK_MS)
    await visit()
  },

  '[NET-24] stays, reads and logs out if all servers are full': async (cluster) => {
    await cluster.start()
    const { client } = cluster
    const { id } = await client.create({}, { write: 'all' })
    for (const name of ['us-1', 'ap-1']) cluster.fillDisk(name)
    await cluster.after(2_000)
    cluster.fillDisk('eu-1')
    await expectStay(cluster, 'eu-1', STAY_MS, async () => check(Boolean(await client.get(id)), 'a login is lost'))
    await client.end(id)
    check(!(await client.get(id)), 'a session is back after its logout')
  },

  '[NET-25] returns from a server that is cut off, whose writes follow later': async (cluster) => {
    await cluster.start()
    const { client } = cluster
    const heal = cluster.partition(['eu-1', 'eu-2', 'ap-1'], ['us-1'])
    await cluster.stopListening('eu-1')
    await expectMove(cluster, 'us-1', 0)
    const { id } = await client.create({})
    await cluster.listen('eu-1')
    await expectMove(cluster, 'eu-1', PARTITION_NOTICED_MS + FAILBACK_MS)
    heal()
    await cluster.after(RELINK_MS)
    check(Boolean(await client.get(id)), 'a login is lost')
  },

  '[NET-25] stays away from a stale server if the third one fails, too': async (cluster) => {
    await cluster.start()
    const { checkWrites } = await leaveStaleServer(cluster)
    cluster.kill(cluster.server('ap-1').host)
    await expectStay(cluster, 'us-1', PARTITION_NOTICED_MS + FAILBACK_MS, checkWrites)
  },
} satisfies Record<string, (cluster: FailoverCluster) => Promise<void>>

export const FAILOVER_SITUATIONS = Object.keys(SITUATIONS) as (keyof typeof SITUATIONS)[]

type Setting = ClusterSetting & { readonly situation: keyof typeof SITUATIONS }

const settingOf = (seed: number, random: Prng): Setting => ({
  situation: FAILOVER_SITUATIONS[seed % FAILOVER_SITUATIONS.length]!,
  transport: random.pick(['socket', 'fetch'] as const),
  shards: random.pick([1, 2, 4]),
  siblingRuns: random.pick(['none', 'none', 'some', 'all'] as const),
  farMs: random.pick([5, 40, 80]),
  linkMs: random.pick([5, 40, 150]),
})

/** Runs the world of a seed. @param fixed replaces parts of the seed's setting */
export const runFailover = async (seed: number, fixed?: Partial<Setting>): Promise<UnplannedRunResult> => {
  const setting = { ...settingOf(seed, new Prng(`failover ${seed}`)), ...fixed }
  const { situation } = setting
  const rule = situation.slice(1, situation.indexOf(']'))
  const cluster = new FailoverCluster(seed, setting)
  const violations = await SITUATIONS[situation](cluster).then(
    () => [],
    (error: unknown) => [{ rule, what: `at ${Math.round(cluster.time.now)} ms: ${error}` }],
  )
  cluster.app.kill(true)
  await cluster.close()
  return { seed, violations, transcript: [JSON.stringify(setting)] }
}
