/**
 * Atomic writes of a shard's rows in MongoDB, without transactions:
 *
 * 1. Insert a new version of each row. Readers ignore it for the moment.
 * 2. Append one record to the shard's row log (see `log.ts`), which commits all these versions.
 * 3. Delete the previous versions.
 *
 * If a new owner's fence has taken the position of that record, the versions stay uncommitted and are never read.
 */

import type { Row, RowWrite } from '@sojourn/core/internal'
import type { LogWrite } from '../shared/database.js'
import { PAGE_ROWS } from '../shared/pages.js'
import { ONE_PAGE } from './journal.js'
import { appendToLogs, type Log, type LogRecord, logRecords, recordIdOf } from './log.js'
import { idRangeUnder, joinPieces, type PieceHead, splitLargeDocuments, zeroPadded } from './pieces.js'
import type { MongoSession } from './session.js'

/** One version of a row. A version without bytes is a deletion. */
export interface RowVersion extends PieceHead {
  /** The shard and the key of the row. */
  readonly key: string
  /** The id of the log record that commits this version. */
  readonly step: string
}

export const rowVersions = (session: MongoSession) => session.collection<RowVersion>('rows')

const deleteVersions = (session: MongoSession, filter: object) =>
  Promise.all([rowVersions(session).deleteMany(filter), session.collection('pieces').deleteMany(filter)])

export class VersionedRows {
  readonly log: Log
  readonly #fencePositions: readonly number[]
  readonly #fenceIds: ReadonlySet<string>
  /** The id of the last commit record. Versions of later records are not visible yet. */
  #lastCommitId: string

  constructor(name: string, fence: LogRecord) {
    this.log = { name, epoch: fence.epoch }
    this.#fencePositions = fence.seals!
    this.#fenceIds = new Set(this.#fencePositions.map((position) => this.#recordIdAt(position)))
    this.#lastCommitId = fence._id
  }

  #recordIdAt(position: number): string {
    return `${this.log.name}/${zeroPadded(position)}`
  }

  keyOf(key: Uint8Array): string {
    return `${this.log.name}/${key.toHex()}`
  }

  /** Cleans up after previous owners: deletes uncommitted versions, and those that the last commit replaced. */
  async recover(session: MongoSession): Promise<void> {
    await deleteVersions(session, { step: { $in: [...this.#fenceIds] } })
    // The last commit is at the nearest earlier position that holds no fence.
    let position = this.#fencePositions.at(-1)!
    while (this.#fencePositions.includes(position)) position--
    const commitId = this.#recordIdAt(position)
    const lastCommitted = await rowVersions(session)
      .find({ step: commitId }, { projection: { key: 1 } })
      .toArray()
    if (lastCommitted.length > 0) await this.#removeReplaced(session, commitId, lastCommitted)
  }

  /** @throws STORE_FENCED */
  async write(session: MongoSession, write: LogWrite, rows: readonly RowWrite[], isRetry: boolean): Promise<void> {
    const { log } = this
    const commitId = recordIdOf(log, write.after + 1)
    const position = zeroPadded(write.after + 1 + log.epoch)
    const newVersions = rows.map((row): RowVersion => {
      const key = this.keyOf(row.key)
      return { _id: `${key}/${position}`, key, step: commitId, ...(row.type === 'put' && { bytes: row.value }) }
    })
    // A retry skips the commit if an earlier attempt has made it.
    if (this.#lastCommitId < commitId) {
      const insertVersions = async () => session.insert('rows', await splitLargeDocuments(session, newVersions))
      const [fencingError] = await appendToLogs(
        session,
        [{ log, write, content: { seals: this.#fencePositions } }],
        isRetry,
        insertVersions,
      )
      if (fencingError) throw fencingError
      // The response to an abandoned attempt can arrive after later writes, so check again.
      if (this.#lastCommitId < commitId) this.#lastCommitId = commitId
    }
    await this.#removeReplaced(session, commitId, newVersions)
  }

  /** Cleans up after a commit: deletes the versions that it replaced, its deletion markers, and earlier commits. */
  async #removeReplaced(session: MongoSession, commitId: string, written: readonly RowVersion[]): Promise<void> {
    for (let start = 0; start < written.length; start += PAGE_ROWS) {
      const keys = written.slice(start, start + PAGE_ROWS).map(({ key }) => key)
      await deleteVersions(session, { key: { $in: keys }, step: { $lt: commitId } })
    }
    await Promise.all([
      rowVersions(session).deleteMany({ step: commitId, bytes: { $exists: false } }),
      logRecords(session).deleteMany({ _id: { ...idRangeUnder(this.log.name), $lt: commitId }, isSeal: false }),
    ])
  }

  #isCommitted({ step: commitId }: RowVersion): boolean {
    return commitId <= this.#lastCommitId && !this.#fenceIds.has(commitId)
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
    // Start after all versions of the last row.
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
