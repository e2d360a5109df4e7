/** The functions that clients in edge runtimes need. No file that they import needs a module of Node.js. */

export { SessionCalls, subjectText } from './call.js'
export { SUBJECT_RULE } from './call-options.js'
export { CALLS, checkCall } from './calls.js'
export { deviceName } from './device-name.js'
export { runDraft } from './document/diff.js'
export { arrayTokensOf, identifyAll, tokensIn } from './document/identity.js'
export { checkIncrement } from './document/increment.js'
export { assignedFor, traceLineage } from './document/lineage.js'
export { checkPointer, childOf, pointerSet } from './document/pointer.js'
export { checkTop, contentOf, dataFromJson, dataKeys, dataToJson, isPlainObject, sameValue } from './document/value.js'
export { optionalDuration } from './duration.js'
export { messageOf } from './errors.js'
export { checkHandle, checkId, isHandle, sessionKey } from './key.js'
export { LazySession } from './lazy-session.js'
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
} from './option-rules.js'
export { group, limit, option, optional, settingsReader } from './option-table.js'
export { checkOption, refuseOption } from './options.js'
export { utf8Length } from './platform.js'
export { writeIdOf } from './write-id.js'
