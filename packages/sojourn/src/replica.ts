/** The entry point `sojourn/replica`: a region in one process. */
export * from '@sojourn/core'
export {
  /** @deprecated Internal. */
  type Certificates,
  /** @deprecated Internal. */
  CertificateWatch,
  type CreateServer,
  /** @deprecated Internal. */
  certificatesOf,
  /** @deprecated Internal. */
  checkPeer,
  type Encryption,
  type EncryptionStatus,
  type EventOptions,
  /** @deprecated Internal. */
  type EventPage,
  type EventsStatus,
  /** @deprecated Internal. */
  eventSettings,
  type Fault,
  /** @deprecated Internal. */
  type FormatHost,
  type HeldState,
  type KeyProvider,
  type KeyRing,
  type LinkChange,
  type LinkFailure,
  type LinkReason,
  type LinkStatus,
  /** @deprecated Internal. */
  type MoveHost,
  openReplica,
  /** @deprecated Internal. */
  openShard,
  type Ports,
  /** @deprecated Internal. */
  proveOwnership,
  Replica,
  type ReplicaEvents,
  type ReplicaOptions,
  type ReplicaStatus,
  type RingKey,
  type SessionEvent,
  /** @deprecated Internal. */
  ShardCopy,
  /** @deprecated Internal. */
  type ShardHost,
  type SinkStatus,
  /** @deprecated Internal. */
  stateOf,
  type TlsOptions,
  /** @deprecated Internal. */
  type Visit,
  type WebSocketOptions,
  webSocketTransport,
} from '@sojourn/replica'
