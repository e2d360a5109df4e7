/**
 * An append-only log with fencing, built on unique document ids alone, because not every server that speaks MongoDB's
 * protocol updates documents atomically (ADR 32).
 *
 * Each document is a step, and its id encodes its position. A write inserts the position after the previous step. A new
 * owner inserts a fence at that position instead, so the previous owner's next insert fails with a duplicate key. The
 * stored documents call a fence a seal (`isSeal`, `seals`).
 */
import type { SojournError } from '@sojourn/core/internal'
import type { LogWrite } from '../shared/database.js'
import { fencingErrorOf, type LogEnd } from '../shared/fencing.js'
import { idRangeUnder, type PieceHead, splitLargeDocuments, zeroPadded } from './pieces.js'
import type { MongoSession } from './session.js'

/** A fence is needed while the previous owner might still be paused mid-write. It is kept for this many openings. */
const KEPT_FENCES = 100

/** A write or a fence. A fence repeats the number and the id of the last write. */
export interface LogStep extends PieceHead, LogEnd {
  readonly run: string
  /** The number of fences so far. A step's position is its number plus its epoch. */
  readonly epoch: number
  /** True for a fence. */
  readonly isSeal: boolean
  /** The size of a journal entry. Absent once the entry is dropped. */
  readonly size?: number
  /** The positions of the latest fences. Only the row log copies them into each write. */
  readonly seals?: readonly number[]
}

/** A log, with the epoch of its owner's fence. */
export interface Log {
  readonly name: string
  readonly epoch: number
}

export interface NextStep {
  readonly log: Log
  readonly write: LogWrite
  readonly content: Pick<LogStep, 'bytes' | 'size' | 'seals'>
}

const EMPTY_LOG: LogStep = { _id: '', run: '', number: 0, last: null, epoch: 0, isSeal: false }
const WITHOUT_CONTENT = { projection: { run: 1, number: 1, last: 1 } }

export const logSteps = (session: MongoSession) => session.collection<LogStep>('logs')

/** Returns the document id of the write with this number. */
export const stepIdOf = ({ name, epoch }: Log, number: number): string => `${name}/${zeroPadded(number + epoch)}`

/** Returns the end of a log. The last step is never deleted, so only a new log is empty. */
export const readLastStep = async (session: MongoSession, name: string): Promise<LogStep> =>
  (await logSteps(session).findOne({ _id: idRangeUnder(name) }, { sort: { _id: -1 }, projection: { bytes: 0 } })) ??
  EMPTY_LOG

/** Fences a log after the step `end`. Returns the fence, or undefined if `end` was no longer the last step. */
export const fenceLog = async (
  session: MongoSession,
  name: string,
  end: LogStep,
  run: string,
): Promise<LogStep | undefined> => {
  if (end.run === run) return end
  const { number, last } = end
  const epoch = end.epoch + 1
  const seals = [...(end.seals ?? []), number + epoch].slice(-KEPT_FENCES)
  await session.insert('logs', [
    { _id: stepIdOf({ name, epoch }, number), run, number, last, epoch, isSeal: true, seals },
  ])
  // The insert also succeeds if a write at this position has since been dropped, so check the end again.
  const current = await readLastStep(session, name)
  if (current.run !== run) return undefined
  if (epoch > KEPT_FENCES)
    await logSteps(session).deleteMany({ _id: idRangeUnder(name), isSeal: true, epoch: { $lte: epoch - KEPT_FENCES } })
  return current
}

/** Fetches the steps with these ids, without their content. */
export const readSteps = async (session: MongoSession, ids: readonly string[]): Promise<Map<string, LogEnd>> => {
  const filter = { _id: ids.length === 1 ? ids[0]! : { $in: ids } }
  const found = await logSteps(session).find(filter, WITHOUT_CONTENT).toArray()
  return new Map(found.map((step) => [step._id, step]))
}

/**
 * Appends one step to each of several logs. Returns an error for each rejected write, and undefined for the others.
 * @param insertStaged inserts documents that the writes commit
 */
export const appendToLogs = async (
  session: MongoSession,
  writes: readonly NextStep[],
  isRepeat: boolean,
  insertStaged?: () => Promise<unknown>,
): Promise<(SojournError | undefined)[]> => {
  // An insert alone would not notice that the database has lost the previous step.
  const previous = await readSteps(
    session,
    writes.map(({ log, write }) => stepIdOf(log, write.after)),
  )
  const newSteps = writes.map(
    ({
      log,
      write: {
        opening: { run },
        after,
        id,
      },
      content,
    }): LogStep | undefined =>
      previous.get(stepIdOf(log, after))?.run === run
        ? {
            _id: stepIdOf(log, after + 1),
            run,
            number: after + 1,
            last: id,
            epoch: log.epoch,
            isSeal: false,
            ...content,
          }
        : undefined,
  )
  const insertable = newSteps.filter((step) => step !== undefined)
  if (insertable.length > 0) await insertStaged?.()
  const duplicateIds = await session.insert('logs', await splitLargeDocuments(session, insertable))
  return Promise.all(
    writes.map(async ({ log, write }, at) =>
      newSteps[at] && !duplicateIds.has(newSteps[at]._id)
        ? undefined
        : fencingErrorOf(write, await readLastStep(session, log.name), isRepeat),
    ),
  )
}
