/** Starts processes that call a store's API, and measures their calls. */
import { join } from 'node:path'
import type { RegionOptions } from '@sojourn/region'
import type { ApiMethods, ApiStore, Operation } from './api-process.js'
import { Child } from './child.js'
import { ROOT } from './machine.js'
import type { Run } from './plan.js'
import { type ByColumn, type Contender, type Measured, mapColumns, takeTurns } from './turns.js'

export type Api = Child<ApiMethods>

/** A region with default options, in a directory of this name. */
export const sojournIn = (
  run: Run,
  name: string,
  {
    checkout = ROOT,
    hasSink = false,
    ...options
  }: Partial<RegionOptions> & { checkout?: string; hasSink?: boolean } = {},
): ApiStore => ({
  kind: 'sojourn',
  checkout,
  options: { region: 'eu', location: join(run.directory, name), limits: run.plan.limits, ...options },
  hasSink,
})

export const openApi = async (run: Run, store: ApiStore): Promise<Api> => {
  const api = new Child<ApiMethods>(run, './api-process.js', { execArgv: ['--expose-gc'] })
  await api.call('open', store)
  return api
}

/** A process that calls a store, and the store's server if its CPU time counts, too. */
export type Caller = readonly [Api, ...Contender['processes']]

export const compareCalls = (
  run: Run,
  name: string,
  stores: ByColumn<Caller>,
  [operation, callers]: readonly [Operation, number],
): Promise<Measured> => {
  const contenders = mapColumns(
    stores,
    (processes): Contender => ({
      processes,
      callers: [processes[0]],
      play: (ms) => processes[0].call('run', operation, callers, { ms }),
    }),
  )
  return takeTurns(run, name, contenders, run.plan.apiRoundMs)
}
