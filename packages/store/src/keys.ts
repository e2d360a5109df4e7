/** Encryption keys without the storage engines: `@sojourn/store/keys`, for settings, commands and backups. */
export { ENCRYPTION_OVERHEAD_BYTES, encryptBytes, KEY_BYTES, NONCE_BYTES, openBytes } from './encryption/aes-gcm.js'
export {
  type Encryption,
  encryptionFault,
  isKeyId,
  KEY_IDS,
  type KeyRing,
  keyRefused,
  Ring,
  ringKeyBytes,
} from './encryption/key-ring.js'
