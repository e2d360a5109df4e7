/**
 * The messages between a keeper and the app that has started it, its *parent*. They travel on Node's IPC channel, so
 * that no secret appears in the keeper's arguments or environment. Both ends have the same version.
 */
import { type ErrorCode, isSojournError, messageOf } from '@sojourn/core/internal'
import type { Encryption, ReplicaEvents, ReplicaStatus } from '@sojourn/replica'
import type { Sample } from '../admin/metrics/instruments.js'
import type { RegionOptions } from '../options.generated.js'

/** Everything that the app has set at run time, apart from keys. The parent sends all of it after each change. */
export interface Wishes {
  /** Undefined if the app leaves them to the region's storage. */
  readonly peers: RegionOptions['peers']
  readonly isIsolated: boolean
  readonly isDraining: boolean
  /** The events for which the app has listeners. */
  readonly events: readonly (keyof ReplicaEvents)[]
  readonly hasMetrics: boolean
  /** The certificate authorities that the app trusts by default. */
  readonly authorities: readonly string[]
}

/** The first message. Its `version` must stay where it is, because a deploy may have replaced the keeper's files. */
export interface Assignment {
  readonly version: string
  readonly parentPid: number
  readonly id: string
  readonly options: RegionOptions
  readonly env: NodeJS.ProcessEnv
  /** The variables of the app's global HTTP proxy. */
  readonly proxy: NodeJS.ProcessEnv
  readonly wishes: Wishes
}

export type KeeperRequest =
  { readonly name: 'samples' } | { readonly name: 'rekey'; readonly encryption: Encryption | undefined }

export type ToKeeper =
  | { readonly type: 'wishes'; readonly wishes: Wishes }
  | { readonly type: 'request'; readonly number: number; readonly request: KeeperRequest }
  | { readonly type: 'close' }

/** The samples of each metric, by its name. */
export type KeeperSamples = ReadonlyMap<string, readonly Sample[]>

export interface SentError {
  readonly code: ErrorCode
  readonly message: string
}

export const sentError = (error: unknown): SentError =>
  isSojournError(error)
    ? { code: error.code, message: messageOf(error) }
    : { code: 'STORE_FAILED', message: String(error) }

export type FromKeeper =
  /** The heartbeat, with the status of each shard that the keeper runs. */
  | { readonly type: 'beat'; readonly shards: ReadonlyMap<number, ReplicaStatus> }
  | { readonly type: 'event'; readonly name: keyof ReplicaEvents; readonly event: unknown }
  | { readonly type: 'warning'; readonly code: string; readonly message: string; readonly name: string }
  | { readonly type: 'answer'; readonly number: number; readonly result?: unknown; readonly error?: SentError }
  /** The keeper has failed, and exits. */
  | { readonly type: 'failure'; readonly message: string }

/** The messages of one turn of the keeper's event loop. Node.js and preloaded code may use the channel, too. */
export interface KeeperBatch {
  readonly fromKeeper: readonly FromKeeper[]
}

/** The exit code of a keeper whose files belong to another version than its parent. */
export const OTHER_VERSION_EXIT = 65

export const BEAT_MS = 1_000
/** How long a keeper may take to close its region. */
export const CLOSE_MS = 30_000
