/** Partitions all regions of a cluster, changes sessions in two of them, and counts what is wrong after the heal. */
import { setTimeout as pause } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { holdsWithin } from '../../test/nemesis/dist/pause.js'
import type { Cluster } from './cluster.js'
import type { Network } from './network.js'
import type { Run } from './plan.js'
import type { Fields } from './session-table.js'
import { type ByColumn, eachColumn, present } from './turns.js'

const SESSIONS_OF_A_CASE = 100
/** The time that regions get to agree. Cassandra replays missed writes only after their timeout, and then every 10 s. */
const AGREEMENT_MS = 60_000
const POLL_MS = 2_000
/** Between the changes of the two regions, so that each store's clock sees the second as later. */
const GAP_MS = 100

export const FIRST_CHANGE = { theme: 'light' }
export const SECOND_CHANGE = { name: 'Grace Hopper' }
const CONFLICTING_CHANGE = { theme: 'sepia' }

/** Something for each session of the four cases. */
interface Cases<T> {
  /** Each of the two regions changes another field. */
  readonly changed: readonly T[]
  /** Both change the same field. Either value may win, but it must win everywhere. */
  readonly conflicting: readonly T[]
  /** The first region logs them out. */
  readonly ended: readonly T[]
  /** The first region logs them out, and then the second changes a field. */
  readonly endedAndChanged: readonly T[]
}

/** A session as each region shows it. */
type Views = readonly (Fields | undefined)[]

const differ = ([first, ...others]: Views): boolean => others.some((other) => !isDeepStrictEqual(first, other))
const isAlive = (views: Views): boolean => views.some((view) => view !== undefined)
const lacksChange = (views: Views): boolean =>
  views.some((view) => view?.theme !== FIRST_CHANGE.theme || view.name !== SECOND_CHANGE.name)

/** The percentages of sessions that are wrong in any region, by the name of their row. */
export const damageOf = ({ changed, conflicting, ended, endedAndChanged }: Cases<Views>) => {
  const percent = (all: readonly Views[], isWrong: (views: Views) => boolean) =>
    (100 * all.filter(isWrong).length) / all.length
  return {
    'sessions that lose one of two changed fields': percent(changed, lacksChange),
    'undone logouts': percent(ended, isAlive),
    'undone logouts that met a later write': percent(endedAndChanged, isAlive),
    'sessions that differ between regions': percent([...changed, ...conflicting, ...ended, ...endedAndChanged], differ),
  }
}

export type Damage = ReturnType<typeof damageOf>

const chooseSessions = async ({ regions: [origin] }: Cluster): Promise<Cases<string>> => {
  const ids = (await origin!.call('sample', 4 * SESSIONS_OF_A_CASE)).map(({ id }) => id)
  const next = () => ids.splice(0, SESSIONS_OF_A_CASE)
  return { changed: next(), conflicting: next(), ended: next(), endedAndChanged: next() }
}

const readDamage = async ({ regions }: Cluster, cases: Cases<string>): Promise<Damage> => {
  const viewsOf = async (ids: readonly string[]) => {
    const views: Views[] = []
    for (const id of ids) views.push(await Promise.all(regions.map((region) => region.call('read', id))))
    return views
  }
  return damageOf({
    changed: await viewsOf(cases.changed),
    conflicting: await viewsOf(cases.conflicting),
    ended: await viewsOf(cases.ended),
    endedAndChanged: await viewsOf(cases.endedAndChanged),
  })
}

const changeApart = async (cluster: Cluster, cases: Cases<string>): Promise<void> => {
  const [first, second] = cluster.regions
  for (const id of [...cases.changed, ...cases.conflicting]) await first!.call('write', id, FIRST_CHANGE, 1)
  for (const id of [...cases.ended, ...cases.endedAndChanged]) await first!.call('end', id)
  await pause(GAP_MS)
  for (const id of [...cases.changed, ...cases.endedAndChanged]) await second!.call('write', id, SECOND_CHANGE, 1)
  for (const id of cases.conflicting) await second!.call('write', id, CONFLICTING_CHANGE, 1)
  const damage = await readDamage(cluster, cases)
  if (Object.values(damage).some((percent) => percent < 100)) throw new Error('a write has crossed the partition')
}

const damageAfterHeal = async (cluster: Cluster, cases: Cases<string>): Promise<Damage> => {
  // A store is judged only when its links work again.
  await cluster.probeLag(1)
  const agrees = async () => (await readDamage(cluster, cases))['sessions that differ between regions'] === 0
  await holdsWithin(AGREEMENT_MS, agrees, POLL_MS)
  return readDamage(cluster, cases)
}

/** @param networks carry all links of the clusters */
export const partition = async (
  run: Run,
  clusters: ByColumn<Cluster>,
  networks: readonly Network[],
): Promise<ByColumn<Damage>> => {
  const cases = await eachColumn(clusters, chooseSessions)
  for (const network of networks) network.disconnect()
  await Promise.all([
    pause(run.plan.sceneMs),
    ...present(clusters).map(([column, cluster]) => changeApart(cluster, cases[column]!)),
  ])
  for (const network of networks) network.reconnect()
  run.say(`the partition has healed: waiting up to ${AGREEMENT_MS / 1_000} s for the regions to agree`)
  const judged = present(clusters).map(async ([column, each]) => [column, await damageAfterHeal(each, cases[column]!)])
  return Object.fromEntries(await Promise.all(judged))
}
