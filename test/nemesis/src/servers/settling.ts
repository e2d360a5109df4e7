/** Checks that the regions agree after all faults are repaired. */

import { execFile } from 'node:child_process'
import { sessionKey } from '@sojourn/client'
import type { FinalState, Observation, Prng, SessionData } from '@sojourn/sim'
import { pause } from '../pause.js'
import { BIN } from '../serve-process.js'
import { REGIONS } from '../wires.js'
import type { Archive } from './archive.js'
import type { Crowd } from './crowd.js'
import type { Region } from './region.js'
import { TOKENS } from './server.js'
import type { ReplicaStatus, Watch } from './watch.js'
import { statusOf } from './watch.js'

/** The time limit for agreeing, and for a write that all regions must hold, milliseconds. */
const AGREE_MS = 90_000
const STEP_MS = 300
/** The limit of listings for a region that is still working. */
const MAX_LISTINGS = 20
/** The number of consecutive agreements that are required, because a status does not include messages on their way. */
const LOOKS = 2

/** The number of characters of a command's output that are shown. */
const MAX_SAID = 600

/** The final state of a region. */
export interface SettledState extends FinalState {
  /** All sessions that it lists. */
  readonly byKey: ReadonlyMap<string, Observation>
  /** Those of earlier rounds, by their names in the archive. */
  readonly archived: ReadonlyMap<string, Observation>
}

export interface Settled {
  readonly states: readonly SettledState[] | undefined
  readonly unsettled: string | undefined
  /** The time until they agreed, milliseconds. */
  readonly ms: number
}

export interface Settling {
  readonly regions: readonly Region[]
  readonly watch: Watch
  readonly crowd: Crowd
  readonly archive: Archive
  readonly random: Prng
  readonly now: () => number
  complain(what: string): void
}

/** Waits until every region is ready and all agree, writes once more in each, and reads everything from all. */
export const settle = async (world: Settling): Promise<Settled> => {
  const start = world.now()
  const why = (await agree(world, AGREE_MS)) ?? (await writeEverywhere(world)) ?? (await agree(world, AGREE_MS))
  const ms = world.now() - start
  if (why !== undefined) return { states: undefined, unsettled: why, ms }
  const states = await Promise.all(world.regions.map((region) => stateOf(region, world)))
  await verify(world)
  // Done last, because such a read repairs differences.
  await lookAtAll(world)
  return { states, unsettled: undefined, ms }
}

/** Returns the reason why they do not agree, if there is one. */
export const agree = async (
  { watch, now }: Pick<Settling, 'watch' | 'now'>,
  ms: number,
): Promise<string | undefined> => {
  const until = now() + ms
  for (let looks = 0; ;) {
    const why = await watch.disagreement()
    looks = why === undefined ? looks + 1 : 0
    if (looks >= LOOKS) return undefined
    if (why !== undefined && now() > until) return `${why}, ${Math.round(ms / 1_000)} s after everything was healed`
    await pause(STEP_MS)
  }
}

/** Makes a write in each region that all must hold, including the one whose disk was full. */
const writeEverywhere = async ({ crowd, now }: Settling): Promise<string | undefined> => {
  for (const region of REGIONS) {
    const until = now() + AGREE_MS / 2
    for (;;) {
      await crowd.probe(region)
      const { outcome, code } = crowd.users.operations.at(-1)!
      if (outcome === 'ok') break
      if (now() > until)
        return `${region} takes no write at level all, ${AGREE_MS / 2_000} s after everything was healed: ${code ?? outcome}`
      await pause(STEP_MS)
    }
  }
  return undefined
}

/** Reads every session of the round by its id from all regions, including ended ones. */
const lookAtAll = async ({ crowd, random }: Settling): Promise<void> => {
  for (const session of crowd.users.sessions) await crowd.look(session, random.pick(REGIONS), 'all')
}

const stateOf = async (region: Region, { crowd, archive }: Settling): Promise<SettledState> => {
  const client = await crowd.client(region.name)
  const names = namesOf(crowd)
  const byKey = new Map<string, Observation>()
  let status: ReplicaStatus
  for (let tries = 0; ; tries++) {
    byKey.clear()
    for await (const { handle: key, data, createdAt, expiresAt } of client.sessions())
      byKey.set(key, { data: data as SessionData, createdAt, expiresAt })
    status = (await statusOf(region))!
    // A session that falls due meanwhile may be listed, counted, or both.
    const isAtRest = status.pending.commits === 0 && status.sessions === byKey.size
    if (isAtRest || tries === MAX_LISTINGS) break
    await pause(STEP_MS)
  }
  const { sessions, expired, tombstones, pending, cache } = status
  const entries = [...byKey]
  return {
    region: region.name,
    byKey,
    archived: named(entries, (key) => archive.nameOf(key)),
    sessions: named(entries, (key) => names.get(key)),
    unknownKeys: [...byKey.keys()].filter((key) => !names.has(key) && archive.nameOf(key) === undefined),
    status: {
      // Counts this round only, like the list.
      sessions: sessions - (byKey.size - entries.filter(([key]) => names.has(key)).length),
      expired,
      tombstones,
      pending: pending.commits + pending.reads + pending.writes,
      cacheEntries: cache.entries,
    },
    diskRows: undefined,
    wall: Date.now(),
  }
}

const named = (
  entries: readonly [string, Observation][],
  nameOf: (key: string) => string | undefined,
): Map<string, Observation> =>
  new Map(
    entries.flatMap(([key, seen]) => {
      const name = nameOf(key)
      return name === undefined ? [] : [[name, seen] as const]
    }),
  )

/** The names of this round's sessions, by key. */
export const namesOf = (crowd: Crowd): Map<string, string> =>
  new Map(crowd.users.sessions.flatMap(({ id, name }) => (id === undefined ? [] : [[sessionKey(id), name] as const])))

/** Runs `sojourn verify` as an operator would. */
const verify = ({ regions, complain }: Settling): Promise<void> =>
  new Promise((resolve) => {
    const admins = regions.flatMap(({ server }) => {
      const at = server.process?.listeners?.admin
      return at ? ['--admin', `http://${at.host}:${at.port}`] : []
    })
    const env = { PATH: process.env.PATH, SOJOURN_TOKEN: TOKENS.admin }
    const args = [BIN, 'verify', '--wait', '10s', ...admins]
    execFile(process.execPath, args, { env, timeout: 60_000 }, (error, stdout, stderr) => {
      if (error) {
        const how = error.code === undefined ? error.message : `exit code ${error.code}`
        complain(`sojourn verify: ${how}: ${`${stdout}${stderr}`.slice(0, MAX_SAID)}`)
      }
      resolve()
    })
  })
