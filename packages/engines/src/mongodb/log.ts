/**
 * A log that rests on unique ids alone, because not every server with MongoDB's protocol updates atomically (ADR 32).
 * A write inserts the position after the previous one. A new owner inserts a seal there, which blocks the former one.
 */
import type { SojournError } from '@sojourn/core/internal'
import type { LogWrite } from '../shared/database.js'
import { type LogEnd, refusalOf } from '../shared/fencing.js'
import { below, cut, type PieceHead, padded } from './pieces.js'
import type { MongoSession } from './session.js'

/** A seal is needed while its former owner may be paused between two statements: for this many further openings. */
const KEPT_SEALS = 100

/** A write or a seal. A seal repeats the number and the id of the last write. */
export interface LogStep extends PieceHead, LogEnd {
  readonly run: string
  /** The count of seals so far. The position of a step is its number plus its epoch. */
  readonly epoch: number
  readonly isSeal: boolean
  /** In the journal: the size of an entry that is not dropped. */
  readonly size?: number
  /** The positions of the last seals. Only the log of rows passes them on with each write. */
  readonly seals?: readonly number[]
}

/** A log as its owner has sealed it. */
export interface Log {
  readonly name: string
  readonly epoch: number
}

export interface NextStep {
  readonly log: Log
  readonly write: LogWrite
  readonly content: Pick<LogStep, 'bytes' | 'size' | 'seals'>
}

const EMPTY: LogStep = { _id: '', run: '', number: 0, last: null, epoch: 0, isSeal: false }
const WITHOUT_CONTENT = { projection: { run: 1, number: 1, last: 1 } }

export const steps = (session: MongoSession) => session.collection<LogStep>('logs')

export const idAt = ({ name, epoch }: Log, number: number): string => `${name}/${padded(number + epoch)}`

/** The last step is never deleted. */
export const lastStep = async (session: MongoSession, name: string): Promise<LogStep> =>
  (await steps(session).findOne({ _id: below(name) }, { sort: { _id: -1 }, projection: { bytes: 0 } })) ?? EMPTY

/** Seals a log after a step. Returns the seal, or undefined if the step was no longer the last. */
export const fenceLog = async (
  session: MongoSession,
  name: string,
  end: LogStep,
  run: string,
): Promise<LogStep | undefined> => {
  if (end.run === run) return end
  const { number, last } = end
  const epoch = end.epoch + 1
  const seals = [...(end.seals ?? []), number + epoch].slice(-KEPT_SEALS)
  await session.insert('logs', [{ _id: idAt({ name, epoch }, number), run, number, last, epoch, isSeal: true, seals }])
  // The position is also free if its write was dropped meanwhile.
  const now = await lastStep(session, name)
  if (now.run !== run) return undefined
  if (epoch > KEPT_SEALS)
    await steps(session).deleteMany({ _id: below(name), isSeal: true, epoch: { $lte: epoch - KEPT_SEALS } })
  return now
}

/** The steps with these ids, without their content. */
export const stepsAt = async (session: MongoSession, ids: readonly string[]): Promise<Map<string, LogEnd>> => {
  const filter = { _id: ids.length === 1 ? ids[0]! : { $in: ids } }
  const found = await steps(session).find(filter, WITHOUT_CONTENT).toArray()
  return new Map(found.map((step) => [step._id, step]))
}

/**
 * Writes to several logs, and returns the refusal, if any, of each.
 * @param stage inserts documents that the writes commit
 */
export const advance = async (
  session: MongoSession,
  all: readonly NextStep[],
  isRepeat: boolean,
  stage?: () => Promise<unknown>,
): Promise<(SojournError | undefined)[]> => {
  // An insert alone would not notice that the database has lost the previous step.
  const previous = await stepsAt(
    session,
    all.map(({ log, write }) => idAt(log, write.after)),
  )
  const next = all.map(
    ({
      log,
      write: {
        opening: { run },
        after,
        id,
      },
      content,
    }): LogStep | undefined =>
      previous.get(idAt(log, after))?.run === run
        ? { _id: idAt(log, after + 1), run, number: after + 1, last: id, epoch: log.epoch, isSeal: false, ...content }
        : undefined,
  )
  const ready = next.filter((step) => step !== undefined)
  if (ready.length > 0) await stage?.()
  const taken = await session.insert('logs', await cut(session, ready))
  return Promise.all(
    all.map(async ({ log, write }, at) =>
      next[at] && !taken.has(next[at]._id) ? undefined : refusalOf(write, await lastStep(session, log.name), isRepeat),
    ),
  )
}
