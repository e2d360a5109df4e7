/** Servers of other stores, which the scripts in test/services start. */
import { Service, scriptOf } from '../../nemesis/src/service.js'
import { has } from '../processes/program.js'

/** False if the tests must be skipped, which it reports. */
export const hasService = (service: string): Promise<boolean> =>
  has(scriptOf(service), ['check'], `the tests with ${service}`)

export type RunningService = Service

export const startService = Service.start
