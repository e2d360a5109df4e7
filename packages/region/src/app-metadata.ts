/** An app's settings in the region's storage, so that a command can run the shards like the app does. */
import type { Limits, SharedStorage } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import type { RegionOptions } from './options.generated.js'

/** Each field is one metadata entry. A stored region may have only `session`. */
export interface AppMetadata {
  /** The options of `session` that differ from their defaults, and `maxLifetime` whenever the app has set it. */
  readonly session?: RegionOptions['session']
  readonly app?: {
    readonly peers: readonly string[]
    /** The fingerprint of the last `subjectKey`, if there was one. */
    readonly subjectKey?: string | undefined
    /** The session data that any of the sinks receives. Undefined if no events are recorded. */
    readonly eventData?: 'all' | readonly string[] | undefined
    /** The limits that decide which sessions fit. */
    readonly limits?: Partial<Limits>
  }
}

export const readAppMetadata = async (metadata: SharedStorage['notes']): Promise<AppMetadata> => {
  const read = async (name: keyof AppMetadata) => tryParseJson((await metadata?.read(name)) ?? '')
  return { session: await read('session'), app: await read('app') } as AppMetadata
}
