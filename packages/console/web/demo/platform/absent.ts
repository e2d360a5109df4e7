/** Takes the place of LevelDB, WebSockets, TLS, encryption at rest and event sinks, which the demo's options never select. */

function absent(): never {
  throw new Error('files, sockets, encryption at rest and event sinks are not available in the browser')
}

/** Without the option `events`, the real one does nothing either. */
export class Outbox {
  wake(): void {}
  greet(): void {}
  heard(): void {}
  expired(): void {}
  async reused(): Promise<void> {}
  async stop(): Promise<void> {}
  async close(): Promise<void> {}
}

export const IN_MEMORY = ':memory:'
export const levelEngine = { open: absent }
export const KEY_IDS = ''
export const DataKeys = { open: absent }
export const ARCHIVE_OPTIONS = {}
export const SINK_OPTIONS = {}
export {
  absent as archiveSink,
  absent as reportingLevelEngine,
  absent as webSocketTransport,
  absent as TlsFiles,
  absent as Ring,
  absent as encryptionFault,
  absent as isKeyId,
  absent as keyRefused,
  absent as ringKeyBytes,
  absent as SealedRows,
  absent as SealedJournal,
  absent as Rekey,
}
