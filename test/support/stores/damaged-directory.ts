/** Makes the directories of two regions with a known history, and damages their files. */
import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openRegion, type RegionOptions, type RegionStatus } from '@sojourn/region'
import { findUnfinishedTable } from '../../../packages/store/src/engines/level-damage.js'
import { type MemberProcess, startMember } from '../processes/region-member.js'
import { SECRET } from '../regions/region.js'
import type { Seeded } from '../seeded.js'
import { until } from '../until.js'
import { rowsAt } from './rot.js'

export const FILES = {
  table: /\.ldb$/,
  log: /rows.\d+\.log$/,
  journal: /\.journal$/,
  manifest: /rows.MANIFEST/,
  CURRENT: /rows.CURRENT$/,
  shards: /^shards$/,
  /** The files that hold no data. */
  other: /(LOG|LOCK|^region|^owner.|\.note)$/,
}

export const DAMAGES = {
  deleted: (path: string) => rmSync(path),
  emptied: (path: string) => truncateSync(path),
  truncated: (path: string, random: Seeded) => truncateSync(path, random.below(statSync(path).size)),
  changed(path: string, random: Seeded) {
    const bytes = readFileSync(path)
    bytes[random.below(bytes.length)]! ^= 1 + random.below(255)
    writeFileSync(path, bytes)
  },
}

export const drawFile = (location: string, kind: keyof typeof FILES, random: Seeded): string => {
  const names = readdirSync(location, { recursive: true, encoding: 'utf8' }).filter((name) => FILES[kind].test(name))
  return join(location, names.sort()[random.below(names.length)]!)
}

/** Anti-entropy is off, because it would hide a region that is ready too early. */
const LINKED = { secret: SECRET, links: { digestInterval: '1h', timeout: '1m' } } as const

/** Opens the region "us", whose directory stays intact. */
export const openPeer = (root: string) =>
  openRegion({ ...LINKED, region: 'us', location: join(root, 'us'), listen: { port: 0 }, peers: { eu: null } })

/** Starts the region "eu" in a child process, because LevelDB can abort over a damaged block. */
export const startRegion = (root: string, peerPort: number | undefined, options: Partial<RegionOptions>) =>
  startMember({
    ...LINKED,
    ...options,
    region: 'eu',
    location: join(root, 'eu'),
    peers: peerPort ? { us: `ws://127.0.0.1:${peerPort}` } : {},
  })

export const untilReady = (region: MemberProcess) =>
  until(async () => (await region.call<{ isHealthy: boolean }>('health')).isHealthy, 'the region to be ready')

const sweptBytesOf = async (region: MemberProcess): Promise<number> =>
  (await region.call<RegionStatus>('status')).shards[0]!.replica!.store.bodies?.sweptBytes ?? 0

/** The value of each session's field `n`, or undefined after its logout. */
export type Sessions = Map<string, number | undefined>

/** Logins, changes and logouts of both regions are spread over several tables, LevelDB's log, and the journal. The rows are split, and some are swept. */
export const writeHistory = async (
  root: string,
  stop: 'close' | 'kill',
  options: Partial<RegionOptions>,
): Promise<Sessions> => {
  const sessions: Sessions = new Map()
  await using us = await openPeer(root)
  const all = { write: 'all', timeout: '1m' } as const
  for (const run of [1, 2, 3]) {
    const eu = await startRegion(root, us.address!.port, {
      ...options,
      limits: { checkpointBytes: 24 * 1024, minSweepBytes: 1 },
    })
    await untilReady(eu)
    for (const [index, [id, n]] of [...sessions].entries()) {
      if (n === undefined || index % 5 === 0) continue
      const isEnded = index % 5 === run
      if (isEnded) await (index % 2 ? us.end(id, all) : eu.call('end', id, all))
      // A new token needs a new body, which leaves a dead one for the sweep.
      else await eu.call('update', id, { n: run, ...(index % 2 === 0 && { token: `${run}`.repeat(1_000) }) }, all)
      sessions.set(id, isEnded ? undefined : run)
    }
    for (let index = 0; index < (run === 1 ? 200 : 10); index++) {
      const data = { n: 0, token: 'x'.repeat(1_000) }
      sessions.set((await (index % 3 ? eu.call('create', data, all) : us.create(data, all))).id, 0)
    }
    if (run === 2) await until(async () => (await sweptBytesOf(eu)) > 0, 'a sweep')
    if (run < 3 || stop === 'close') await eu.call('close')
    // The table of an interrupted compaction would be a second damage.
    else await until(() => !findUnfinishedTable(rowsAt(join(root, 'eu'))), 'the end of a compaction')
    await eu.close()
  }
  return sessions
}
