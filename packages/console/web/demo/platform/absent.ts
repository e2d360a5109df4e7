/**
 * Stubs for the parts of the replica that the demo never uses: LevelDB, WebSockets, TLS, encryption at rest, backups,
 * event sinks, locks, `endAll`, subjects, the limits of logins and of size, unknown ids, states for clients, the status,
 * moves and splits, the upkeep of a disk, warnings, reports of conflicts, probes, and inspection. vite.config.mjs
 * redirects their imports here, to keep them out of the browser bundle.
 */
import type { StorageEngine } from '@sojourn/core'
import { optionalGroup } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { completeStorage } from '@sojourn/store'

function absent(): never {
  throw new Error('files, sockets, encryption at rest, backups and event sinks are not available in the browser')
}

const STATE_KEY = new TextEncoder().encode('s')

type RealOutbox = Replica['runtime']['outbox']

/** A no-op, like the real outbox without the option `events`. */
export class Outbox
  implements Omit<RealOutbox, 'start' | 'status' | 'purgeGate' | 'read' | 'replay' | 'flush' | 'whenDelivered'>
{
  wake(): void {}
  onLinked(): void {}
  received(): void {}
  recordExpiry(): undefined {}
  rememberOvertaken(): void {}
  recordOvertaken(): undefined {}
  async recordReuse(): Promise<void> {}
  async stop(): Promise<void> {}
  async close(): Promise<void> {}
}

/** Without keys, the real one only opens the storage. */
export class EncryptedEngine {
  readonly open: StorageEngine['open']

  constructor(engine: StorageEngine) {
    this.open = async (location, region) => completeStorage(await engine.open(location, region))
  }
}

/** Stands for each background task. */
class Idle {
  start(): void {}
  onDataReplaced(): void {}
  close(): void {}
}

/** The demo's rows stay whole. */
export const Sweeper = { open: async () => undefined }

/** Memory refuses no write. */
export class RefusedLogouts {
  watch = (...args: unknown[]) => (args.at(-1) as () => unknown)()
  forget(): void {}
  refusalOf(): void {}
}

export const checkAndHideMoveMarker = async (storage: ReturnType<typeof completeStorage>) => ({
  hadMarker: false,
  stateRow: await storage.rows.get(STATE_KEY),
  storage,
})

export class SplitGate {
  sendState(): void {}
}

/** The demo finds lost writes by reading, so it needs no reports. */
export class Conflicts {
  reportLostEdits(): void {}
  reportOverwritten(): void {}
}

/** Nobody runs `sojourn verify` in the demo. */
export class RangeProofs {
  received(): void {}
}

export class HeldStates {}
export class SessionLocks {}
export class SubjectCalls {}

/** A call that finds no session does not ask the peers. */
export class UnknownIds {
  async opensWithin(): Promise<boolean> {
    return false
  }
  mayOpenElsewhere(): boolean {
    return false
  }
}

/** The demo has only one key for subjects. */
export class ForeignLogins {
  async start(): Promise<void> {}
  onCommitted(): void {}
  async areLive(): Promise<boolean> {
    return false
  }
}

/** The demo has its own engine, which lacks no function. */
export const withMethodCheck = (engine: StorageEngine): StorageEngine => engine

export const eventSettings = () => ({ isOn: false, sinks: [] })
export const reportWeakSecret = (): void => {}
export const IN_MEMORY = ':memory:'
export const levelEngine = { open: absent }
export const ERASURE_INTERVAL_MS = Infinity
export const KEY_BYTES = 0
export const NONCE_BYTES = 0
export const ENCRYPTION_OVERHEAD_BYTES = 0
export const checkSize = (): void => {}
export const impairmentStatus = () => ({})
export const hasUnsentLogouts = (): boolean => false
export const hasUnsentWrites = (): boolean => false
export const UNSENT_LOGOUTS = ''
export const KEY_IDS = ''
export const FOREIGN_LOGINS_TEXT = ''
export const ARCHIVE_OPTIONS = {}
export const SINK_OPTIONS = {}
export const ARCHIVE_TABLE = {}
export const EVENT_OPTIONS = {}
export const ARCHIVE_OPTION = optionalGroup({}, '', '')
export const EVENTS_OPTION = ARCHIVE_OPTION
export const LINK_TLS_OPTIONS = {}
export const REPLICA_SIGNATURES = {}
export {
  absent as moveMarkerWrite,
  absent as decodeMoveMarker,
  absent as removeMoveMarker,
  absent as archiveSink,
  absent as reportingLevelEngine,
  absent as webSocketTransport,
  absent as TlsFiles,
  absent as Ring,
  absent as encryptionFault,
  absent as isKeyId,
  absent as keyRefused,
  absent as ringKeyBytes,
  absent as Rekey,
  absent as buildStatus,
  absent as emptyStatus,
  absent as encryptBytes,
  absent as decryptBytes,
  absent as EndLog,
  absent as cookieKeysOf,
  absent as endAll,
  absent as ExcessSessions,
  absent as inspectSession,
  absent as isImpaired,
  absent as probeShard,
  absent as rangesOfShard,
  absent as FILE_RULE,
  absent as TLS_OPTIONS,
  absent as tlsFaults,
  absent as linkTlsFaults,
  absent as snapshotRows,
  absent as backupsIn,
  absent as endsBackup,
  absent as fillStore,
  absent as checkedRows,
  absent as refuseUnlessEmpty,
  Idle as CertificateWatch,
  Idle as Scrub,
  Idle as Erasure,
  Idle as Reclaimer,
}

/** Only the saves of middleware can be refused, and the shops call the store directly. */
export const refusedSaveError = absent
