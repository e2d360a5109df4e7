/**
 * Compares the history of a document with a session's merge log, to find out whether it has been merged.
 *
 * A change's *rank* is the epoch of its export, and then its depth: the length of the longest chain of changes that leads
 * to it. So a writer's changes have rising ranks, and the log needs only the latest one of each writer.
 */
import { hash } from 'node:crypto'
import type { ChangeMetadata, Doc, Heads } from '@automerge/automerge'
// A named import would fail to load with Automerge 2, which is enough for an export.
import * as Automerge from '@automerge/automerge'
import {
  joinMergeLogs,
  MAX_MERGE_LOG_ENTRIES,
  type MergeLog,
  RANK_DIGITS,
  ranksIn,
  type SessionKey,
  SojournError,
  WRITER_DIGITS,
} from '@sojourn/core/internal'
import { type ExportHeader, parseHeader } from './export-header.js'

/** A merge reads the whole history on the event loop. An editor may make a change for each key that is pressed. */
const MAX_CHANGES = 100_000
/**
 * Each character of a string is one operation, so a form that assigns its text at each key needs this many for 4,400
 * characters. Automerge takes about 130 bytes for each while it loads them, and WebAssembly has 4 GB.
 */
const MAX_OPERATIONS = 10_000_000

const EPOCH_DIGITS = 12
/** A lagging region may lack some epochs. A larger lead is forged, and could use up the digits. */
const MAX_EPOCH_LEAD = 65_536

interface RankedChange {
  readonly hash: string
  readonly deps: Heads
  readonly rank: string
  /** Names the actor by its first change, because an app may use the same actor for several exports. */
  readonly writer: string
}

export interface DocumentHistory {
  readonly header: ExportHeader
  /** The hash of the change that the export has made. */
  readonly exportHash: string
  readonly heads: Heads
  /** Each change follows its dependencies. */
  readonly changes: readonly RankedChange[]
}

const refuse = (problem: string): never => {
  throw new SojournError('DOCUMENT_INVALID', `mergeDocument: ${problem}`)
}

const checkCount = (count: number, limit: number, noun: string): void => {
  if (count <= limit) return
  const message = `mergeDocument: the document has ${count} ${noun}, and at most ${limit} are allowed. Start from a new export`
  throw new SojournError('DOCUMENT_TOO_LARGE', message, { limit })
}

/** Returns these changes and all that they depend on. */
const withAncestors = <C extends Pick<RankedChange, 'hash' | 'deps'>>(changes: readonly C[], hashes: Heads): C[] => {
  const found = new Set(hashes)
  for (const change of changes.toReversed()) if (found.has(change.hash)) for (const dep of change.deps) found.add(dep)
  return changes.filter((change) => found.has(change.hash))
}

const rankChanges = (changes: readonly ChangeMetadata[], exportHash: string, epoch: number): RankedChange[] => {
  const epochDigits = epoch.toString(16).padStart(EPOCH_DIGITS, '0')
  const depths = new Map<string, number>()
  const writers = new Map<string, string>()
  const ranked: RankedChange[] = []
  for (const change of changes) {
    const depth = change.deps.reduce((deepest, dep) => Math.max(deepest, depths.get(dep)! + 1), 0)
    const writer = writers.get(change.actor) ?? hash('sha256', exportHash + change.hash, 'hex').slice(0, WRITER_DIGITS)
    const rank = epochDigits + depth.toString(16).padStart(RANK_DIGITS - EPOCH_DIGITS, '0')
    depths.set(change.hash, depth)
    writers.set(change.actor, writer)
    ranked.push({ hash: change.hash, deps: change.deps, rank, writer })
  }
  return ranked
}

/** Reads the history of an edited export. @throws DOCUMENT_INVALID, DOCUMENT_TOO_LARGE */
export const historyOf = (document: Doc<unknown>, handle: SessionKey): DocumentHistory => {
  // This function came with the first version whose `view` reads the earlier states of a document correctly.
  if (!('saveBundle' in Automerge))
    throw new SojournError(
      'INVALID_OPTION',
      'mergeDocument needs Automerge 3.2.0 or later. Upgrade @automerge/automerge',
    )
  if (!Automerge.isAutomerge(document))
    refuse("give an Automerge document. If you have its bytes, call Automerge's load first")
  const { numChanges, numOps } = Automerge.stats(document)
  checkCount(numChanges, MAX_CHANGES, 'changes')
  checkCount(numOps, MAX_OPERATIONS, 'operations')
  if (Automerge.getMissingDeps(document, []).length > 0)
    refuse('Automerge holds back changes whose earlier changes are missing. Apply them to the export that was edited')
  const heads = Automerge.getHeads(document)
  // An earlier state of a document shares its backend with the later ones, so Automerge lists their changes, too.
  const changes = withAncestors(Automerge.getChangesMetaSince(document, []), heads)
  const [exported, another] = changes.filter(({ deps, message }) => deps.length === 0 && parseHeader(message))
  if (exported === undefined)
    return refuse('the document is no export. Start from the result of exportDocument, and keep its history')
  if (another) refuse('the document combines exports of different states. Merge each of them by itself')
  const header = parseHeader(exported.message)!
  if (header.handle !== handle) refuse('the document is an export of another session')
  return { header, exportHash: exported.hash, heads, changes: rankChanges(changes, exported.hash, header.epoch) }
}

/** Returns the epoch for a new export. */
export const nextEpochOf = (log: MergeLog): number =>
  log === '' ? 0 : Number.parseInt(log.slice(0, EPOCH_DIGITS), 16) + 1

const outdated = (problem: string, details?: { limit: number }): SojournError =>
  new SojournError('DOCUMENT_OUTDATED', `mergeDocument: ${problem}. Start from a new export`, details)

/**
 * Returns the entries that a merge adds to the log: none if the session has all changes of the document.
 * @throws DOCUMENT_INVALID; DOCUMENT_OUTDATED if it has only some of them, or if the log cannot tell
 */
export const newEntriesOf = ({ header, exportHash, changes }: DocumentHistory, log: MergeLog): MergeLog => {
  if (header.epoch > nextEpochOf(log) + MAX_EPOCH_LEAD) refuse('the document is no export that this region can know')
  const ranks = ranksIn(log)
  const edits = changes.filter((change) => change.hash !== exportHash)
  const logged = edits.filter(({ writer, rank }) => rank <= (ranks.get(writer) ?? ''))
  const merged = new Set(
    withAncestors(
      edits,
      logged.map((change) => change.hash),
    ),
  )
  if (merged.size === edits.length) return ''
  // Nothing records which stored items the merged edits have become, so further edits could reach the wrong ones.
  if (merged.size > 0) throw outdated('this export has been merged already, and has further edits')
  // A full log may have dropped entries, but none above its lowest one.
  const floor = ranks.size < MAX_MERGE_LOG_ENTRIES ? '' : [...ranks.values()].at(-1)!
  if (edits.some(({ rank }) => rank <= floor))
    throw outdated(
      `the session has since merged the edits of ${MAX_MERGE_LOG_ENTRIES} later writers, and no longer knows whether it has these`,
      { limit: MAX_MERGE_LOG_ENTRIES },
    )
  return joinMergeLogs(edits.map(({ rank, writer }) => rank + writer))
}
