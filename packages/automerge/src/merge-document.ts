/**
 * Merges an edited export back into its session (ADR 138).
 *
 * Automerge's operations are not replayed. A merge is one `replace`, from the state of the document that the session
 * already has to its latest one. So Sojourn's rules decide each conflict, as they do for a slow request.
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
  refuseOption,
  sessionKey,
  sessionNotFound,
  withContext,
} from '@sojourn/core/internal'
import { type DocumentFields, DocumentReader } from './document-data.js'
import { editsBetween } from './document-edits.js'
import { type DocumentHistory, historyOf, type NewChanges, newChangesOf } from './history.js'
import { identify } from './identities.js'
import { MERGE_TABLE, type MergeDocumentOptions } from './options.js'
import { type DataVersions, graft, selectionOf } from './selection.js'

/** An attempt fails only if another merge of the session succeeds, so this many can overlap. */
const MAX_ATTEMPTS = 64
/** A client can send this many pointers in the option `merge`. */
const MAX_MERGE_POINTERS = 64

type Sessions<D extends object> = Pick<SessionApi<D>, 'get' | 'replace'>

/** Returns the state of the document that the session already has, with its identities, and the latest one. */
const versionsOf = (
  document: Doc<unknown>,
  history: DocumentHistory,
  { mergedHeads }: NewChanges,
  stored: DocumentFields,
): DataVersions => {
  const reader = new DocumentReader(document, stored)
  const exported = reader.dataAt([history.exportHash])
  identifyAll(exported, history.header.tokens, 'json')
  const isFirstMerge = mergedHeads.every((head) => head === history.exportHash)
  const base = isFirstMerge ? exported : reader.dataAt(mergedHeads)
  if (!isFirstMerge) identify(base, exported, stored)
  return { base, next: reader.dataAt(history.heads) }
}

/** Returns the options of the `replace` that applies a document's edits. */
const replaceOptionsOf = (versions: DataVersions, { only, ...options }: MergeDocumentOptions): ReplaceOptions => {
  const edits = editsBetween(versions)
  const declared = options.merge ?? []
  const lists = declared.length + edits.lists.length <= MAX_MERGE_POINTERS ? edits.lists : only
  return addLineage(
    { ...options, base: versions.base, counters: edits.counters, merge: [...declared, ...lists] },
    edits,
  )
}

/** Makes one attempt. @throws SESSION_CHANGED if another merge has come first */
const merge = async (
  sessions: Sessions<AnyData> & MergeLogCall,
  id: string,
  document: Doc<unknown>,
  history: DocumentHistory,
  options: MergeDocumentOptions,
): Promise<Session<AnyData>> => {
  // The log is read first, so that the data includes every merge that it lists.
  const log = await sessions.mergeLog(history.header.handle)
  const session = (await sessions.get(id)) ?? (await sessions.get(id, ASK_PEERS_FOR_WRITE))
  if (session === undefined) throw sessionNotFound()
  const { data } = session
  const changes = newChangesOf(history, log)
  // This writes nothing, but waits for the quorum that an earlier merge of the same changes may have missed.
  if (changes.entries === '')
    return sessions.replace(id, data, { base: data, touch: false, write: options.write, timeout: options.timeout })
  const versions = graft(data, versionsOf(document, history, changes, data), selectionOf(options.only))
  const context = { mergedEntries: changes.entries, mergeLogHash: hashMergeLog(log) }
  return sessions.replace(id, versions.next, withContext(replaceOptionsOf(versions, options), context))
}

const hasMergeLog = (sessions: object): sessions is MergeLogCall => 'mergeLog' in sessions

/**
 * Applies the changes that a document has had since its export, and keeps those that the session has had meanwhile.
 * Changes outside of `only` are ignored. So are changes that this region has merged before, so the call can be repeated.
 *
 * @example await mergeDocument(sessions, id, load(bytes), { only: ['/cart'] }) // load: of @automerge/automerge
 * @param sessions a region, a replica or a client
 * @param document an export of this session, with any further changes
 * @throws DOCUMENT_INVALID, DOCUMENT_TOO_LARGE, DOCUMENT_OUTDATED, and the errors of `sessions.replace`
 */
export const mergeDocument = async <D extends object = AnyData>(
  sessions: Sessions<D>,
  id: string,
  document: Doc<unknown>,
  options: MergeDocumentOptions,
): Promise<Session<D>> => {
  checkOptions(options ?? {}, MERGE_TABLE, 'mergeDocument')
  if (!hasMergeLog(sessions)) return refuseOption('sessions', 'must be a region, a replica or a client')
  const history = historyOf(document, sessionKey(checkId(id)))
  for (let attempt = 1; ; attempt++)
    try {
      return await merge(sessions, id, document, history, options)
    } catch (error) {
      if (attempt === MAX_ATTEMPTS || !isSojournError(error, 'SESSION_CHANGED')) throw error
    }
}
