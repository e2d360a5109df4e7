/**
 * Atomic writes of a shard's rows in MongoDB, without transactions. A write inserts new versions of its rows, commits
 * them all with one step in the shard's row log, and then deletes the previous versions. If a new owner's fence took
 * the position of that step, the versions stay uncommitted and are never read.
 */
import type { Row, RowWrite } from '@sojourn/core/internal'
import { hex } from '../shared/bytes.js'
import type { LogWrite } from '../shared/database.js'
import { PAGE_ROWS } from '../shared/pages.js'
import { ONE_PAGE } from './journal.js'
import { appendToLogs, type Log, type LogStep, logSteps, stepIdOf } from './log.js'
import { idRangeUnder, joinPieces, type PieceHead, splitLargeDocuments, zeroPadded } from './pieces.js'
import type { MongoSession } from './session.js'

/** One version of a row. A version without bytes is a deletion. */
export interface RowVersion extends PieceHead {
  /** The shard and the key of the row. */
  readonly key: string
  /** The id of the log step that commits this version. */
  readonly step: string
}

export const rowVersions = (session: MongoSession) => session.collection<RowVersion>('rows')

const deleteVersions = (session: MongoSession, filter: object) =>
  Promise.all([rowVersions(session).deleteMany(filter), session.collection('pieces').deleteMany(filter)])

export class VersionedRows {
  readonly log: Log
  readonly #fencePositions: readonly number[]
  readonly #fenceIds: ReadonlySet<string>
  /** The id of the last committed step. Versions of later steps are not visible yet. */
  #committedStepId: string

  constructor(name: string, fence: LogStep) {
    this.log = { name, epoch: fence.epoch }
    this.#fencePositions = fence.seals!
    this.#fenceIds = new Set(this.#fencePositions.map((position) => this.#stepIdAt(position)))
    this.#committedStepId = fence._id
  }

  #stepIdAt(position: number): string {
    return `${this.log.name}/${zeroPadded(position)}`
  }

  keyOf(key: Uint8Array): string {
    return `${this.log.name}/${hex(key)}`
  }

  /** Cleans up after previous owners: deletes uncommitted versions, and those that the last commit replaced. */
  async recover(session: MongoSession): Promise<void> {
    await deleteVersions(session, { step: { $in: [...this.#fenceIds] } })
    let position = this.#fencePositions.at(-1)!
    while (this.#fencePositions.includes(position)) position--
    const step = this.#stepIdAt(position)
    const last = await rowVersions(session)
      .find({ step }, { projection: { key: 1 } })
      .toArray()
    if (last.length > 0) await this.#removeReplaced(session, step, last)
  }

  /** @throws STORE_FENCED */
  async write(session: MongoSession, write: LogWrite, rows: readonly RowWrite[], isRepeat: boolean): Promise<void> {
    const { log } = this
    const step = stepIdOf(log, write.after + 1)
    const position = zeroPadded(write.after + 1 + log.epoch)
    const staged = rows.map((row): RowVersion => {
      const key = this.keyOf(row.key)
      return { _id: `${key}/${position}`, key, step, ...(row.type === 'put' && { bytes: row.value }) }
    })
    if (this.#committedStepId < step) {
      const stage = async () => session.insert('rows', await splitLargeDocuments(session, staged))
      const [refusal] = await appendToLogs(
        session,
        [{ log, write, content: { seals: this.#fencePositions } }],
        isRepeat,
        stage,
      )
      if (refusal) throw refusal
      // The response to an abandoned attempt can arrive after later writes, so check again.
      if (this.#committedStepId < step) this.#committedStepId = step
    }
    await this.#removeReplaced(session, step, staged)
  }

  /** Cleans up after the commit `step`. Deletes older versions, its own deletion markers, and older steps. */
  async #removeReplaced(session: MongoSession, step: string, written: readonly RowVersion[]): Promise<void> {
    for (let at = 0; at < written.length; at += PAGE_ROWS) {
      const keys = written.slice(at, at + PAGE_ROWS).map(({ key }) => key)
      await deleteVersions(session, { key: { $in: keys }, step: { $lt: step } })
    }
    await Promise.all([
      rowVersions(session).deleteMany({ step, bytes: { $exists: false } }),
      logSteps(session).deleteMany({ _id: { ...idRangeUnder(this.log.name), $lt: step }, isSeal: false }),
    ])
  }

  #isCommitted({ step }: RowVersion): boolean {
    return step <= this.#committedStepId && !this.#fenceIds.has(step)
  }

  /** Returns the value of a row, which is its latest committed version. */
  async latestValueOf(session: MongoSession, candidates: readonly RowVersion[] = []): Promise<Uint8Array | undefined> {
    const [latest] = candidates
      .filter((version) => this.#isCommitted(version))
      .sort((a, b) => (a.step < b.step ? 1 : -1))
    return latest && joinPieces(session, latest)
  }

  /** Returns the page of rows after `last`. After {@link recover} and between writes, each row has one version. */
  async readPageAfter(session: MongoSession, last: Row | undefined): Promise<Row[]> {
    const { name } = this.log
    const ids = { ...idRangeUnder(name), ...(last && { $gt: idRangeUnder(this.keyOf(last[0])).$lt }) }
    const filter = { _id: ids, step: { $nin: [...this.#fenceIds] }, bytes: { $exists: true } }
    const page = await rowVersions(session)
      .find(filter, { ...ONE_PAGE, hint: { _id: 1 } })
      .toArray()
    return Promise.all(
      page.map(async (version) => [
        Buffer.from(version.key.slice(name.length + 1), 'hex'),
        (await joinPieces(session, version))!,
      ]),
    )
  }
}
