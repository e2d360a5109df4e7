/** The options of `postgresEngine`: those of all engines, plus the number of connections. */
import { option, settingsReader, wholeNumberRule } from '@sojourn/core/internal'
import { ENGINE_OPTIONS, type EngineSettings, toEngineSettings } from '../shared/options.js'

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

/** The validated options with their defaults. Durations are in milliseconds. */
export interface PostgresSettings extends EngineSettings {
  readonly connections: number
}

const read = settingsReader(POSTGRES_OPTIONS, 'postgresEngine')

/** @throws INVALID_OPTION, which names the option */
export const resolvePostgres = (given: Parameters<typeof read>[0]): PostgresSettings => {
  const options = read(given)
  return { ...toEngineSettings(options), connections: options.connections }
}
