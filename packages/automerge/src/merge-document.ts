/**
 * Merges an edited export back into its session.
 *
 * Automerge's operations are not replayed. A merge is one `replace`, from the exported state of the document to its
 * latest one. So Sojourn's rules decide each conflict, as they do for a slow request. A session keeps no history, and
 * its lists are maps, so those operations would have nothing to refer to. A `replace` also gets the limits, quorums and
 * events of every write, and no untrusted change reaches a region.
 */
import type { Doc } from '@automerge/automerge'
import type { AnyData, ReplaceOptions, Session, SessionApi } from '@sojourn/core'
import {
  ASK_PEERS_FOR_WRITE,
  addLineage,
  checkId,
  checkOptions,
  hashMergeLog,
  identifyAll,
  isSojournError,
  type MergeLogCall,
  pointerSet,
  SKIP_PEERS,
  sessionKey,
  sessionNotFound,
  withContext,
} from '@sojourn/core/internal'
import { type DocumentFields, DocumentReader } from './document-data.js'
import { type DocumentEdits, editsBetween } from './document-edits.js'
import { droppedInFields } from './dropped-edits.js'
import { type DocumentHistory, historyOf, newEntriesOf } from './history.js'
import { MERGE_TABLE, type MergeDocumentOptions } from './options.js'
import { type DataVersions, graft, selectionOf } from './selection.js'
import { withMergeLog } from './sessions.js'

/**
 * The first attempts also fail if any other write comes between their read and their write, which would blur the search
 * for dropped edits. The others do not, so that a busy session cannot keep a merge out.
 */
const STRICT_ATTEMPTS = 3
/** Any other attempt fails only if another merge of the session succeeds, so at least 64 can overlap. */
const MAX_ATTEMPTS = STRICT_ATTEMPTS + 64
/** A client can send this many pointers in the option `merge`. */
const MAX_MERGE_POINTERS = 64

/** The session after a merge. */
export interface MergedSession<D extends object = AnyData> extends Session<D> {
  /**
   * The JSON pointers of the document's new edits that had no effect. It is not enumerable, so that the result
   * still compares and serializes like any session.
   */
  readonly dropped: readonly string[]
}

const withDropped = (session: Session<AnyData>, dropped: readonly string[]): MergedSession =>
  Object.defineProperty(session, 'dropped', { value: dropped, configurable: true }) as MergedSession

type Sessions<D extends object> = Pick<SessionApi<D>, 'get' | 'replace' | 'lifetimes'>

/** Returns the exported state of the document, with its identities, and the latest one. */
const versionsOf = (document: Doc<unknown>, history: DocumentHistory, stored: DocumentFields): DataVersions => {
  const reader = new DocumentReader(document, stored)
  const base = reader.dataAt([history.exportHash])
  identifyAll(base, history.header.tokens, 'json')
  return { base, next: reader.dataAt(history.heads) }
}

/** Returns the options of the `replace` that applies a document's edits. */
const replaceOptionsOf = (
  base: object,
  edits: DocumentEdits,
  { only, ...options }: MergeDocumentOptions,
): ReplaceOptions => {
  const declared = options.merge ?? []
  const lists = declared.length + edits.lists.length <= MAX_MERGE_POINTERS ? edits.lists : only
  return addLineage({ ...options, base, counters: edits.counters, merge: [...declared, ...lists] }, edits)
}

/** Makes one attempt. @throws SESSION_CHANGED if another merge has come first, or with `isStrict` any write */
const merge = async (
  sessions: Sessions<AnyData> & MergeLogCall,
  id: string,
  document: Doc<unknown>,
  history: DocumentHistory,
  options: MergeDocumentOptions,
  isStrict: boolean,
): Promise<MergedSession> => {
  // The log is read first, so that the data includes every merge that it lists.
  const log = await sessions.mergeLog(history.header.handle)
  const session = (await sessions.get(id, SKIP_PEERS)) ?? (await sessions.get(id, ASK_PEERS_FOR_WRITE))
  if (session === undefined) throw sessionNotFound()
  const { data } = session
  const mergedEntries = newEntriesOf(history, log)
  // This writes nothing, but waits for the quorum that an earlier merge of the same changes may have missed.
  if (mergedEntries === '') {
    const { write, timeout } = options
    return withDropped(await sessions.replace(id, data, { base: data, touch: false, write, timeout }), [])
  }
  const selection = selectionOf(options.only)
  const versions = versionsOf(document, history, data)
  const grafted = graft(data, versions, selection)
  const atomic = pointerSet([...(options.atomic ?? []), ...(sessions.lifetimes().atomic ?? [])])
  const edits = editsBetween(grafted, data, atomic)
  const unlessAfter = isStrict ? session.written : undefined
  const context = { mergedEntries, mergeLogHash: hashMergeLog(log), unlessAfter }
  const replaceOptions = withContext(replaceOptionsOf(grafted.base, edits, options), context)
  const merged = await sessions.replace(id, grafted.next, replaceOptions)
  return withDropped(merged, droppedInFields({ ...versions, before: data, after: merged.data }, selection))
}

/**
 * Applies the changes that a document has had since its export, and keeps those that the session has had meanwhile.
 * The result's `dropped` lists the edits that had no effect, such as those outside of `only`. One export takes one
 * merge: repeating it changes nothing, and further edits need a new export.
 *
 * @example await mergeDocument(sessions, id, load(bytes), { only: ['/cart'] }) // load: of @automerge/automerge
 * @param sessions a region or a client
 * @param document an export of this session, with any further changes
 * @throws DOCUMENT_INVALID, DOCUMENT_TOO_LARGE, DOCUMENT_OUTDATED, and the errors of `sessions.replace`
 */
export const mergeDocument = async <D extends object = AnyData>(
  sessions: Sessions<D>,
  id: string,
  document: Doc<unknown>,
  options: MergeDocumentOptions,
): Promise<MergedSession<D>> => {
  checkOptions(options ?? {}, MERGE_TABLE, 'mergeDocument')
  const target = withMergeLog(sessions)
  const history = historyOf(document, sessionKey(checkId(id)))
  for (let attempt = 1; ; attempt++)
    try {
      return await merge(target, id, document, history, options, attempt <= STRICT_ATTEMPTS)
    } catch (error) {
      if (attempt === MAX_ATTEMPTS || !isSojournError(error, 'SESSION_CHANGED')) throw error
    }
}
