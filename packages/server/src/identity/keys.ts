/**
 * Creates the identity listener's two verifiers and keeps their keys up to date. One checks the JWTs of our own
 * sessions, with keys from a file. The other checks an OpenID provider's logout tokens, with keys from a file or URL.
 */
import { type Clock, isSojournError, messageOf, optionError, SojournError, systemClock } from '@sojourn/core/internal'
import {
  type Jwks,
  type LogoutTokens,
  logoutTokens,
  type SessionTokens,
  sessionTokens,
  type TokenSessions,
} from '@sojourn/identity'
import type { ServerSettings } from '../config/schema.js'
import { checkedIssuerKeys, readKeyFile, verifyingKeys } from './key-files.js'
import { RemoteKeys } from './remote-keys.js'

export interface IdentityKeysOptions {
  readonly settings: ServerSettings['identity']
  readonly clock: Clock
  /** Returns the sessions. It is only called once the store is open. */
  readonly sessions: () => Required<TokenSessions>
  /** Called if the provider's keys could not be fetched. */
  readonly onFetchError: (option: string, error: SojournError) => void
}

const KEYS_FILE_SETTING = 'identity.keysFile'
const LOGOUT_FILE_SETTING = 'identity.logout.keysFile'
const LOGOUT_URL_SETTING = 'identity.logout.keysUrl'

export interface IdentityKeys {
  /** Verifies the JWTs of our own sessions. Undefined without a key file. */
  readonly tokens: SessionTokens | undefined
  /** Verifies the provider's logout tokens. Undefined if they are not configured. */
  readonly logouts: LogoutTokens | undefined
  /** The files to check for changes, by the name of their setting. A reload returns true if the keys have changed. */
  readonly files: ReadonlyMap<string, () => boolean>
}

/** @throws INVALID_OPTION if a file or its keys are invalid */
export const loadIdentityKeys = (options: IdentityKeysOptions): IdentityKeys => {
  const { issuer, audience, keysFile, logout, limits } = options.settings
  const files = new Map<string, () => boolean>()
  /**
   * Reads a key file, adds it to `files`, and returns a function that gives its current keys.
   * @param onChange called when a reload finds other keys. If it throws, the previous keys stay current
   */
  const loadFile = <K>(
    option: string,
    path: string | undefined,
    parse: (jwks: Jwks, option: string) => K,
    onChange?: (keys: K) => void,
  ): (() => K) | undefined => {
    if (path === undefined) return undefined
    const read = () => parse(readKeyFile(path, option, limits.maxKeysBytes), option)
    let current = read()
    files.set(option, () => {
      const keys = read()
      if (JSON.stringify(keys) === JSON.stringify(current)) return false
      onChange?.(keys)
      current = keys
      return true
    })
    return () => current
  }
  const sessionKeys = loadFile(KEYS_FILE_SETTING, keysFile, verifyingKeys, (keys) =>
    withOptionName(KEYS_FILE_SETTING, () => tokens!.replaceKeys(keys)),
  )
  const providerKeys = loadFile(LOGOUT_FILE_SETTING, logout.keysFile, checkedIssuerKeys)
  const sessions = lazySessions(options.sessions)
  // The configuration check guarantees an issuer and an audience if there is a key file.
  const tokens: SessionTokens | undefined =
    sessionKeys &&
    withOptionName(KEYS_FILE_SETTING, () => sessionTokens({ issuer: issuer!, audience, keys: sessionKeys(), sessions }))
  return { tokens, logouts: createLogoutVerifier(options, providerKeys), files }
}

const createLogoutVerifier = (
  { settings, clock, sessions, onFetchError }: IdentityKeysOptions,
  fileKeys: (() => Jwks) | undefined,
): LogoutTokens | undefined => {
  const { issuer, audience, keysUrl, algorithms, maxAge } = settings.logout
  if (issuer === undefined) return undefined
  const verifierOptions = { issuer, audience, algorithms, maxAge, clock: regionClock(clock, sessions) }
  if (keysUrl === undefined) return logoutTokens({ ...verifierOptions, keys: fileKeys! })
  const remoteKeys = new RemoteKeys({
    url: new URL(keysUrl),
    option: LOGOUT_URL_SETTING,
    clock,
    maxBytes: settings.limits.maxKeysBytes,
    timeoutMs: settings.limits.maxKeysMs,
    onFetched: (error) => error && onFetchError(LOGOUT_URL_SETTING, error),
  })
  return logoutTokens({ ...verifierOptions, keys: (request) => remoteKeys.get(request) })
}

/** Checks the key files as a starting server would, without opening a store. @throws INVALID_OPTION */
export const checkKeyFiles = ({ identity }: ServerSettings): void => {
  const sessions = (): never => {
    throw new SojournError('REPLICA_CLOSED', 'no store is open')
  }
  loadIdentityKeys({ settings: identity, clock: systemClock, sessions, onFetchError: () => {} })
}

/** A clock with the region's time, so that a wrong machine clock does not cause logout tokens to be rejected. */
const regionClock = (clock: Clock, sessions: () => Required<TokenSessions>): Clock => ({
  now: () => sessions().now() ?? clock.now(),
  monotonic: () => clock.monotonic(),
  after: (delayMs, callback) => clock.after(delayMs, callback),
  soon: (callback) => clock.soon(callback),
  endOfTurn: (callback) => clock.endOfTurn(callback),
})

/** Resolves the sessions on each call, because the verifier is created before the store is open. */
const lazySessions = (sessions: () => Required<TokenSessions>): TokenSessions => ({
  get: (id, options) => sessions().get(id, options),
  rotate: (id, options) => sessions().rotate(id, options),
  isLive: (handle) => sessions().isLive(handle),
  now: () => sessions().now(),
})

/** Runs `call`, and prefixes an INVALID_OPTION error with the name of the setting. */
const withOptionName = <T>(option: string, call: () => T): T => {
  try {
    return call()
  } catch (error) {
    if (!isSojournError(error, 'INVALID_OPTION')) throw error
    throw optionError(option, `${option}: ${messageOf(error)}`)
  }
}
