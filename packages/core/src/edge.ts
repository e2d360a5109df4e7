/** The part of core that clients in edge runtimes use. Nothing that it imports depends on a Node.js module. */

export { SessionCalls, subjectText } from './api/call.js'
export { addContext, contextOf, withContext } from './api/call-context.js'
export { addLineage, assignedFor } from './api/call-lineage.js'
export { withCallChecks } from './api/call-mistakes.js'
export { SUBJECT_RULE } from './api/call-options.js'
export { CALLS, checkCall, isLogout } from './api/calls.js'
export { LazySession } from './api/lazy-session.js'
export { withNextId } from './api/next-id.js'
export { ASK_PEERS_FOR_WRITE, isUnanswered } from './api/presented-id.js'
export { isAboveLocal, MAX_PRIOR_READ_MS } from './api/quorum.js'
export type { DataArgument, DeclaredData, StoredSessionOf, UpdateArgument } from './api/session.js'
export { checkHandle, checkId, isHandle, resolveId, sessionKey } from './api/session-id.js'
export { withTraces } from './api/tracing.js'
export { includesWrite } from './api/write-position.js'
export { applyEdit, checkData, editBetween, partRead } from './document/data-edit.js'
export { hashData } from './document/data-hash.js'
export { runDraft } from './document/draft-function.js'
export { checkIncrement } from './document/increment.js'
export { orderedFields, withOrderedFields } from './document/ordered-fields.js'
export { checkPointer, childOf, pointerFault, pointerSet } from './document/pointer.js'
export { arrayTokensOf, identifyAll, identifyArrays, identifyAt, tokensIn } from './document/token-lists.js'
export { checkTopLevel, dataFromJson, dataToJson, isPlainObject, mutableCopy, sameValue } from './document/value.js'
export { messageOf, sessionNotFound } from './errors/errors.js'
export { deviceName } from './logins/device-name.js'
export { optionalDuration } from './options/duration.js'
export {
  choiceRule,
  DURATION_RULE,
  FUNCTION_RULE,
  isAddress,
  listRule,
  portRule,
  secretOption,
  textRule,
  typedOption,
} from './options/option-rules.js'
export { group, limit, option, optional, settingsReader } from './options/option-table.js'
export { checkOption, refuseOption } from './options/options.js'
export { PARTIAL_SUFFIX } from './ports/event-sink.js'
export { utf8Length } from './ports/platform.js'
export { withoutWaitFields } from './previous-release.js'
export { rejection } from './promises.js'
