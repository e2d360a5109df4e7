/**
 * The internal entry point `@sojourn/server/parts`, for commands that run no server and should not load one: the admin
 * client, settings, backups and the layout of data directories.
 */
export { AdminClient } from './admin/client.js'
export { type CompareOptions, compareRegions, differingText } from './admin/compare.js'
export { checkBackup, decodeBackup } from './backup/format.js'
export { stateEventsOf } from './backup/state-events.js'
export { LISTENERS, loadCertificates } from './certificates.js'
export { SETTINGS, type Setting } from './config/catalogue.js'
export {
  type Config,
  type ConfigInput,
  loadArchiveUrl,
  loadAttachSettings,
  loadConfig,
  loadStoreSettings,
} from './config/load.js'
export { settingsTable } from './config/reference.js'
export { redactDestination } from './config/sinks.js'
export { unknownVariables } from './config/sources.js'
export { dataPathsIn } from './data-paths.js'
export { checkKeyFiles } from './identity/keys.js'
export { openLog } from './log.js'
export { reportMemory, warnOfRiskySettings } from './warnings.js'
