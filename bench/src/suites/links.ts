/** A lagging link, after a network partition or during a join: two regions of Sojourn, beside Redis with a replica. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { redisSender, type Sender, sojournSender } from '../link-pairs.js'
import { catchUpLimitMs, type Delays, type Figure, JOIN_MBIT, Scene, THIN_MBIT, timeUntil } from '../link-scenes.js'
import { ROOT } from '../machine.js'
import type { LinkPart, Run } from '../plan.js'
import { BESIDE, quantile, type Row, type Table } from '../results.js'
import { type ByColumn, eachColumn, mapColumns, present } from '../turns.js'

type Senders = ByColumn<Sender>

const MAX_LOOPBACK_ROUNDS = 5

const rowOf = (name: string, unit: Row['unit'], figures: ByColumn<Figure>): Row => {
  const lowerBounds = present(figures).flatMap(([column, { isLowerBound }]) => (isLowerBound ? column : []))
  return {
    name,
    unit,
    values: mapColumns(figures, ({ value }) => value),
    ...(lowerBounds.length > 0 && { lowerBounds }),
  }
}

/** Plays a scene for Redis and Sojourn at once, each on its own wire. They wait for that, and hardly for the CPU. */
const sideBySide = async <T>(
  run: Run,
  { Redis, Sojourn }: Senders,
  play: (scene: Scene, column: string) => Promise<T>,
) => {
  const played = present({ Redis, Sojourn }).map(
    async ([column, sender]) => [column, await Scene.play(run, sender, (scene) => play(scene, column))] as const,
  )
  return Object.fromEntries(await Promise.all(played))
}

/** Returns a row for each named figure of the columns' results. */
const rowsOf = <K extends string>(
  results: ByColumn<{ readonly [key in K]?: Figure | undefined }>,
  rows: readonly (readonly [key: K, name: string, unit: Row['unit']])[],
): Row[] =>
  rows.map(([key, name, unit]) =>
    rowOf(
      name,
      unit,
      mapColumns(results, (result) => result[key]),
    ),
  )

const delayRows = (title: string, delays: ByColumn<Delays>): Row[] =>
  rowsOf(delays, [
    ['logout', `${title}: slowest logout`, 'ms'],
    ['question', `${title}: slowest read with \`follow\``, 'ms'],
    ['majority', `${title}: slowest majority write`, 'ms'],
  ])

/** Copies all sessions to a new receiver, without a wire and without other writes. */
const copyOnLoopback = async (run: Run, sender: Sender, profiles?: string) => {
  const receiver = await sender.newReceiver()
  const count = await sender.calls.call('count')
  const stops = profiles ? { sender: await sender.calls.profile(), receiver: await receiver.calls.profile() } : {}
  const senderBefore = await sender.cpuMs()
  const receiverBefore = await receiver.cpuMs()
  const joined = receiver.join(sender.port)
  const hasAll = () => joined.then(async () => (await receiver.calls.call('count')) >= count)
  const time = await timeUntil(2 * catchUpLimitMs(run), hasAll)
  const senderMs = ((await sender.cpuMs()) - senderBefore) / count
  const receiverMs = ((await receiver.cpuMs()) - receiverBefore) / count
  for (const [side, stop] of Object.entries(stops)) {
    const path = join(profiles!, `join-${side}.cpuprofile`)
    run.say(`${path}\n${await stop(path)}`)
  }
  await receiver.close()
  return { time, sender: { ...time, value: senderMs }, receiver: { ...time, value: receiverMs } }
}

type Copy = Awaited<ReturnType<typeof copyOnLoopback>>

const loopback = async (run: Run, senders: Senders): Promise<Row[]> => {
  const copies = mapColumns(senders, (): Copy[] => [])
  for (let round = 0; round < Math.min(run.plan.rounds, MAX_LOOPBACK_ROUNDS); round++)
    await eachColumn(senders, async (sender, column) => copies[column]!.push(await copyOnLoopback(run, sender)))
  if (run.profiles) {
    mkdirSync(run.profiles, { recursive: true })
    await copyOnLoopback(run, senders.Sojourn!, run.profiles)
  }
  const medianRow = (name: string, key: keyof Copy): Row => {
    const rounds = mapColumns(copies, (each) => each.map((copy) => copy[key].value))
    const medians = present(copies).map(([column, each]) => [
      column,
      { value: quantile(rounds[column]!, 0.5)!, isLowerBound: each.some(({ time }) => time.isLowerBound) },
    ])
    return { ...rowOf(name, 'ms', Object.fromEntries(medians)), rounds }
  }
  return [
    medianRow('an initial sync on loopback', 'time'),
    medianRow('CPU of a copied session: sender', 'sender'),
    medianRow('CPU of a copied session: receiver', 'receiver'),
  ]
}

const PARTS: { readonly [part in LinkPart]: (run: Run, senders: Senders) => Promise<Row[]> } = {
  loopback,
  async cut(run, senders) {
    return rowsOf(await sideBySide(run, senders, (scene) => scene.recovery()), [
      ['bytes', 'after a partition: traffic until in sync', 'B'],
      ['time', `after a partition: time until in sync, on ${THIN_MBIT} Mbit/s`, 'ms'],
    ])
  },
  async backlog(run, senders) {
    return delayRows(
      'catching up after a partition',
      await sideBySide(run, senders, (scene) => scene.delaysInBacklog()),
    )
  },
  async 'thin-join'(run, { Sojourn }) {
    // A new replica of Redis has no session until its copy is complete.
    const delays = await sideBySide(run, { Sojourn }, (scene) => scene.delaysInJoin())
    return delayRows(`during an initial sync on ${THIN_MBIT} Mbit/s`, delays)
  },
  async join(run, senders) {
    const copyBytes = await sideBySide(run, senders, (scene) => scene.fill())
    return rowsOf(await sideBySide(run, senders, (scene, column) => scene.timedJoin(copyBytes[column]!)), [
      ['time', `an initial sync on ${JOIN_MBIT} Mbit/s`, 'ms'],
      ['ratio', `an initial sync on ${JOIN_MBIT} Mbit/s, relative to the transfer time of its bytes`, '×'],
    ])
  },
}

export const links = async (run: Run): Promise<Table> => {
  const { sessions } = run.plan
  run.say(`creating ${sessions} sessions`)
  const isBesideUsed = run.beside !== undefined && run.linkParts.includes('loopback')
  const senders = {
    Redis: run.hasRedis ? await redisSender(run) : undefined,
    Sojourn: await sojournSender(run, 'sojourn', ROOT),
    [BESIDE]: isBesideUsed ? await sojournSender(run, BESIDE, run.beside) : undefined,
  }
  const rows: Row[] = []
  for (const part of run.linkParts) {
    run.say(part)
    rows.push(...(await PARTS[part](run, senders)))
  }
  const shown = (count: number) => count.toLocaleString('en-US')
  run.note(
    `The sender has ${shown(sessions)} sessions, and the receiver misses ${shown(Math.ceil(sessions / 2))} writes.`,
  )
  return { columns: ['Redis', 'Sojourn'], rows }
}
