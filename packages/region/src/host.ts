/** The hooks for a program that hosts a region for others, such as `sojourn serve`. */
import type { SharedStorage, StorageEngine } from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'
import type { ShardHost, Visit } from '@sojourn/replica'
import type { AnswerRequest } from './routing/process-requests.js'

export interface RegionHost {
  /** Stores the shards of a directory. Default: LevelDB. */
  readonly engine?: StorageEngine
  /** The certificates of the processes. Default: those of the option `tls`. */
  readonly tls?: TlsFiles
  /** See `SharedStorageOptions`. */
  readonly currentLocation?: () => string
  /** Wraps the storage of each shard that this process runs, for example to measure it. */
  readonly around?: (engine: StorageEngine) => StorageEngine
  /** True if it accepts nobody while the region `isRestored`. Default: such a region is refused. */
  readonly awaitsRestored?: boolean
  /** True for a command, which runs shards only while no app does. */
  readonly isCommand?: boolean
  /** For a command that stands in for an app. */
  readonly visit?: Visit
  /** Says that the region starts empty. Default: a line on standard error. */
  readonly notice?: (text: string) => void
  /** Called for each shard that this process opens. */
  readonly shardHost?: (shard: number, storage: SharedStorage, failed: (error: unknown) => void) => ShardHost
  /** True if it logs the event `move`. Default: the region prints the main steps. */
  readonly reportsMoves?: boolean
  /** Called when this process begins to hand a shard over, and no longer hears of changes of its sessions. */
  readonly leaving?: () => void
  /** Called whenever the roster was read, which is at least every few seconds. */
  readonly changed?: () => void
  /** Answers what other processes send with `Region.ask`. Default: as an app does. */
  readonly answer?: AnswerRequest
}
