/** The hooks for a program that opens a region for others, such as `sojourn serve` or a command. Apps need none. */
import type { SharedStorage, StorageEngine } from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'
import type { ShardHost, Visit } from '@sojourn/replica'
import type { RegionOptions } from './options.generated.js'
import type { RecordedUsers } from './recorded-users.js'
import type { AnswerRequest } from './shards/process-requests.js'

export interface RegionHost {
  /** Stores the shards of a directory. Default: LevelDB. */
  readonly engine?: StorageEngine
  /** The certificates for connections between processes. Default: those of the option `tls`. */
  readonly tls?: TlsFiles
  /** Returns the database's address for each new connection, so that a rotated password is used. */
  readonly currentLocation?: () => string
  /** Wraps the storage of each shard that this process runs, for example to measure it. */
  readonly around?: (engine: StorageEngine) => StorageEngine
  /** True if the host itself serves nobody while the region `isRestored`. Default: opening it needs peers. */
  readonly awaitsRestored?: boolean
  /** A server's own conditions for being healthy. */
  readonly readiness?: {
    /** How long to wait for an absent peer. Default: as long as the shards do. */
    readonly peerWaitMs: number
    /** True to wait for every peer if the region `isRestored`. */
    readonly awaitsAllIfRestored: boolean
    readonly isRemoved: () => boolean
  }
  /** True for the path of an option that the operator has set. Default: the given options have it. */
  readonly isOptionSet?: (path: string) => boolean
  /** True for a command, which runs shards only while no app does. */
  readonly isCommand?: boolean
  /** Set for an app that may have a keeper run its shards (`keeper/keeping.ts`): the options to give to that. */
  readonly keeperOptions?: RegionOptions
  /** Set in a keeper: its id in the roster. */
  readonly keeperId?: string
  /** Set for a command that runs the shards in place of an app. */
  readonly visit?: Visit
  /** Logs that the region starts empty, and its warnings, with their codes. Default: a line on standard error. */
  readonly notice?: (text: string, code?: string) => void
  /** Called for each shard that this process opens. */
  readonly shardHost?: (shard: number, storage: SharedStorage, failed: (error: unknown) => void) => ShardHost
  /** Checks that a logout of a user can have ended their sessions. */
  readonly users?: RecordedUsers
  /** True if the host logs the event `move`. Default: the region prints the main steps. */
  readonly reportsMoves?: boolean
  /** Called when this process may miss changes of a shard's sessions: it hands the shard over, or has fallen behind. */
  readonly leaving?: () => void
  /** Called after each read of the roster, the list of processes and shard owners: at least every few seconds. */
  readonly changed?: () => void
  /** Answers the requests of other processes that are not session calls. Default: the answers of an app. */
  readonly answer?: AnswerRequest
}
