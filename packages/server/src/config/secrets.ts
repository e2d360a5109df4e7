/**
 * Resolves the secret settings: the link secret, the key ring and database addresses. Each can be given directly in the
 * environment, or in a file that a second setting with the suffix `File` names.
 */
import { optionError, refuseOption } from '@sojourn/core/internal'
import { readText } from '@sojourn/net'
import { MIN_SECRET_CHARS } from '@sojourn/replica/options'
import type { KeyRing } from '@sojourn/store/keys'
import { ACCESS_MASK, exposureOf } from '../files.js'
import { parseKeys } from '../key-list.js'
import { isDatabase, type ServerSettings, splitDatabases } from './schema.js'

type KeySettings = Pick<ServerSettings, 'encryptionKeys' | 'encryptionKeysFile' | 'encryptionActive'>

/** Reads the encryption keys. Returns undefined if encryption is not configured. @throws INVALID_OPTION */
export const readKeyRing = ({
  encryptionKeys,
  encryptionKeysFile,
  encryptionActive,
}: KeySettings): KeyRing | undefined => {
  if (encryptionKeysFile !== undefined) {
    const text = readText(encryptionKeysFile, 'encryptionKeysFile')
    if (exposureOf(encryptionKeysFile, ACCESS_MASK.all) === 'open')
      throw optionError(
        'encryptionKeysFile',
        `encryptionKeysFile is ${JSON.stringify(encryptionKeysFile)}, and every user can open it. Run chmod 600`,
      )
    return parseKeys(text, encryptionActive, 'encryptionKeysFile')
  }
  if (encryptionKeys !== undefined) return parseKeys(encryptionKeys, encryptionActive)
  if (encryptionActive === undefined) return undefined
  // Naming an active key shows that encryption is wanted, so missing keys must not lead to an unencrypted store.
  throw optionError(
    'encryptionActive',
    'encryptionActive is set, and there are no keys. Give SOJOURN_ENCRYPTION_KEYS or encryptionKeysFile',
  )
}

type SecretName = 'secret' | 'acceptedSecret' | 'subjectKey'

export const readSecret = (
  settings: Partial<Pick<ServerSettings, SecretName | `${SecretName}File`>>,
  name: SecretName,
): string | undefined => {
  const option = `${name}File` as const
  const file = settings[option]
  if (file === undefined) return settings[name]
  const secret = readText(file, option).trim()
  if (secret.length < MIN_SECRET_CHARS)
    throw optionError(
      option,
      `${option} is ${JSON.stringify(file)}, which holds ${secret.length} characters; it must hold at least ${MIN_SECRET_CHARS}`,
    )
  return secret
}

/** Reads the database addresses, which are secret because of their passwords. Undefined for a data directory. */
export const readLocation = ({
  location,
  locationFile,
}: Pick<ServerSettings, 'location' | 'locationFile'>): string | readonly string[] | undefined => {
  const text = locationFile === undefined ? location : readText(locationFile, 'locationFile')
  if (text === undefined) return undefined
  const databases = splitDatabases(text)
  if (databases.length === 0) throw optionError('locationFile', 'locationFile is empty')
  return databases.length === 1 ? databases[0]! : databases
}

/** The storage that a region moves from: a directory (`data`) or a database (`location`), never both. */
export interface FormerLocation {
  readonly data?: string
  readonly location?: string | readonly string[] | undefined
}

/**
 * Reads `movedFrom`. A password is rejected in a flag or the config file, where others could read it.
 * @param source the flag, file or variable that set `movedFrom`
 */
export const readMovedFrom = (
  { movedFrom, movedFromFile }: Pick<ServerSettings, 'movedFrom' | 'movedFromFile'>,
  source: string | undefined,
): FormerLocation | undefined => {
  const text = movedFromFile === undefined ? movedFrom : readText(movedFromFile, 'movedFromFile').trim()
  if (text === undefined) return undefined
  if (text === '') refuseOption('movedFromFile', 'is empty')
  if (!isDatabase(text)) return { data: text }
  if (movedFrom !== undefined && source !== 'SOJOURN_MOVED_FROM' && /:[^/@]*@|password=/i.test(text))
    refuseOption('movedFrom', `has a password in ${source}. Give it as SOJOURN_MOVED_FROM, or in a movedFromFile`)
  return { location: readLocation({ location: text, locationFile: undefined }) }
}

/** @throws INVALID_OPTION if an enabled listener requires a token, and there is none */
export const requireTokens = ({ clients, identity, redis, memcached }: ServerSettings, tokenCount: number): void => {
  if (tokenCount > 0) return
  for (const [name, { port, dangerouslyAllowAnyone }] of Object.entries({ clients, redis, memcached }))
    if (port !== undefined && !dangerouslyAllowAnyone)
      throw optionError(
        'tokens',
        `tokens is not set, but ${name}.port is. Give SOJOURN_TOKENS or tokensFile, or let anyone in with ${name}.dangerouslyAllowAnyone`,
      )
  if (identity.port !== undefined)
    throw optionError(
      'tokens',
      'tokens is not set, but identity.port is. Give SOJOURN_TOKENS or tokensFile, because its callers need a token',
    )
}
