/** A store with a million sessions, of which few fit into Sojourn's cache: speed, disk, memory and starts. */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type Api, openApi, sojournIn } from '../api.js'
import { end } from '../child.js'
import {
  directoryBytes,
  residentBytes,
  type Updates,
  updatesOfBuffers,
  updatesOfCheckpoints,
  updateUntil,
} from '../footprint.js'
import { CALLERS, type Run } from '../plan.js'
import type { Row, Table } from '../results.js'
import { RedisServer } from '../servers.js'
import { cpuMsOf, mapColumns, perSecond } from '../turns.js'

const ROWS = {
  reads: ['reads of random sessions', '/s'],
  updates: ['updates of random sessions', '/s'],
  cpuMs: ['CPU of an update', 'ms'],
  writtenBytes: ['disk writes of an update', 'B'],
  storedBytes: ['disk space of a session', 'B'],
  heldBytes: ['memory of a session', 'B'],
  cachedBytes: ['additional memory of a cached session', 'B'],
  startBytes: ['memory of the process after a start', 'B'],
  busyBytes: ['memory of the process under load', 'B'],
  startMs: ['start after a clean stop', 'ms'],
  restartMs: ['stop under load, and start', 'ms'],
  recoveryMs: ['start after a crash', 'ms'],
  copies: ['sessions that a new region copies', '/s'],
} as const satisfies Record<string, readonly [name: string, unit: Row['unit']]>

type Figures = { readonly [row in keyof typeof ROWS]?: number }

const timed = async <T>(work: () => Promise<T>): Promise<[result: T, ms: number]> => {
  const start = performance.now()
  return [await work(), performance.now() - start]
}

const readRate = async ({ plan }: Run, api: Api): Promise<number> => {
  await api.call('run', 'read', CALLERS, { ms: plan.apiRoundMs })
  return perSecond(await api.call('run', 'read', CALLERS, { ms: plan.rounds * plan.apiRoundMs }))
}

const SECRET = 'the same secret in all regions'

/** The rate at the beginning of the copy. All of it would take too long. */
const copyRate = async (run: Run, source: Api): Promise<number> => {
  const peers = { eu: await source.call('expectPeer', 'us') }
  const copy = await openApi(run, sojournIn(run, 'copy', { region: 'us', secret: SECRET, peers }))
  const start = performance.now()
  for (;;) {
    await pause(run.plan.sampleMs / 20)
    const round = { count: (await copy.call('totals')).sessions, ms: performance.now() - start }
    if (round.ms >= run.plan.sampleMs || round.count >= run.plan.manySessions) return perSecond(round)
  }
}

const steadyUpdates = async ({ plan, directory }: Run, api: Api): Promise<Updates> => {
  if (plan.fullLogBytes === undefined) return updatesOfCheckpoints(api, plan.sampleMs / 2)
  // The compactions that the new sessions have left must not count.
  await updateUntil(api, ({ count }) => count >= plan.manySessions / 20)
  return updatesOfBuffers(api, join(directory, 'sojourn'), plan.manySessions, plan.fullLogBytes)
}

const ofSojourn = async (run: Run): Promise<Figures> => {
  const { manySessions, sessions } = run.plan
  const open = () => openApi(run, sojournIn(run, 'sojourn', { secret: SECRET, listen: { port: 0 } }))
  run.say(`Sojourn: creating ${manySessions} sessions`)
  const first = await open()
  const emptyBytes = await first.call('heldBytes')
  await first.call('seedNumbered', manySessions)
  run.say('Sojourn: updates')
  const steady = await steadyUpdates(run, first)
  // The write buffer is full now, which is the worst moment for memory, and for a crash.
  const busyBytes = residentBytes(first.process)

  run.say('Sojourn: starts')
  await end(first.process)
  const [recovered, recoveryMs] = await timed(open)
  await recovered.call('adoptNumbered', manySessions)
  await recovered.call('run', 'update', CALLERS, { ms: run.plan.sampleMs })
  const [, stopMs] = await timed(() => recovered.call('close'))
  await end(recovered.process)
  const storedBytes = directoryBytes(join(run.directory, 'sojourn')) / manySessions
  const [api, startMs] = await timed(open)
  const startBytes = residentBytes(api.process)
  const openBytes = await api.call('heldBytes')
  await api.call('adoptNumbered', manySessions)
  await api.call('readFirst', sessions)
  const cachedBytes = ((await api.call('heldBytes')) - openBytes) / sessions
  const heldBytes = (openBytes - emptyBytes) / manySessions
  const reads = await readRate(run, api)

  run.say('Sojourn: a new region')
  const copies = await copyRate(run, api)
  const updates = { updates: perSecond(steady), cpuMs: steady.cpuMs, writtenBytes: steady.bytes }
  const starts = { startMs, restartMs: stopMs + startMs, recoveryMs }
  return { reads, ...updates, ...starts, storedBytes, heldBytes, cachedBytes, startBytes, busyBytes, copies }
}

const ofRedis = async (run: Run): Promise<Figures> => {
  const { manySessions, sampleMs } = run.plan
  run.say(`Redis: creating ${manySessions} sessions`)
  const redis = await RedisServer.start(run)
  const emptyBytes = await redis.figure('used_memory')
  const api = await openApi(run, { kind: 'redis', port: redis.port })
  await redis.seedNumbered(manySessions)
  await api.call('adoptNumbered', manySessions)
  const heldBytes = ((await redis.figure('used_memory')) - emptyBytes) / manySessions
  const storedBytes = directoryBytes(join(run.directory, 'redis')) / manySessions

  const reads = await readRate(run, api)
  await api.call('run', 'update', CALLERS, { ms: sampleMs / 8 })
  const totals = () => Promise.all([cpuMsOf({ processes: [api, redis] }), redis.figure('aof_current_size')])
  const [cpuBefore, bytesBefore] = await totals()
  const round = await api.call('run', 'update', CALLERS, { ms: sampleMs / 2 })
  const [cpuAfter, bytesAfter] = await totals()
  const busyBytes = residentBytes(redis.process)

  await end(api.process)
  const [, stopMs] = await timed(() => end(redis.process, 'SIGTERM'))
  // Redis reads the same files after a crash as after a stop.
  const [restarted, startMs] = await timed(() => RedisServer.start(run))
  const startBytes = residentBytes(restarted.process)
  await end(restarted.process)
  const updates = {
    updates: perSecond(round),
    cpuMs: (cpuAfter - cpuBefore) / round.count,
    writtenBytes: (bytesAfter - bytesBefore) / round.count,
  }
  const starts = { startMs, restartMs: stopMs + startMs, recoveryMs: startMs }
  return { reads, ...updates, ...starts, storedBytes, heldBytes, startBytes, busyBytes }
}

export const million = async (run: Run): Promise<Table> => {
  const figures = { Redis: run.hasRedis ? await ofRedis(run) : undefined, Sojourn: await ofSojourn(run) }
  const rows = Object.entries(ROWS).map(([key, [name, unit]]) => ({
    name,
    unit,
    values: mapColumns(figures, (each) => each[key as keyof Figures]),
  }))
  return { columns: Object.keys(figures), rows }
}
