/** The options of `postgresEngine`: those of all engines, plus the number of connections. */
import { option, settingsReader, wholeNumberRule } from '@sojourn/core/internal'
import { ENGINE_OPTIONS, toEngineSettings } from '../shared/options.js'

export type { PostgresOptions } from './options.generated.js'

const MAX_CONNECTIONS = 3

export const POSTGRES_OPTIONS = {
  connections: option(
    wholeNumberRule(1, MAX_CONNECTIONS),
    MAX_CONNECTIONS,
    'Connections of a process to each server: one for writes, one for reads and leases, one for checkpoints',
  ),
  ...ENGINE_OPTIONS,
}

const readOptions = settingsReader(POSTGRES_OPTIONS, 'postgresEngine')

/** @throws INVALID_OPTION, which names the option */
export const resolvePostgresOptions = (userOptions: Parameters<typeof readOptions>[0]) => {
  const options = readOptions(userOptions)
  return { ...toEngineSettings(options), connections: options.connections }
}
