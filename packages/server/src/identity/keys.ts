/**
 * Creates the identity listener's two verifiers and keeps their keys up to date. One checks the JWTs of our own
 * sessions, with keys from a file. The other checks an OpenID provider's logout tokens, with keys from a file or URL.
 */
import { type Clock, isSojournError, messageOf, SojournError, systemClock } from '@sojourn/core/internal'
import {
  type Jwks,
  type LogoutTokens,
  logoutTokens,
  type SessionTokens,
  sessionTokens,
  type TokenKeys,
  type TokenSessions,
} from '@sojourn/identity'
import type { ServerSettings } from '../config/schema.js'
import { optionError } from '../errors.js'
import { checkedIssuerKeys, readKeyFile, verifyingKeys } from './key-files.js'
import { RemoteKeys } from './remote-keys.js'

export interface IdentityKeysOptions {
  readonly settings: ServerSettings['identity']
  readonly clock: Clock
  /** Returns the sessions. It is only called once the store is open. */
  readonly sessions: () => TokenSessions
  /** Called if the provider's keys could not be fetched. */
  readonly onFetchError: (option: string, error: SojournError) => void
}

const KEYS_FILE_SETTING = 'identity.keysFile'
const LOGOUT_FILE_SETTING = 'identity.logout.keysFile'
const LOGOUT_URL_SETTING = 'identity.logout.keysUrl'

export class IdentityKeys {
  readonly #options: IdentityKeysOptions
  /** Verifies the JWTs of our own sessions. Undefined without a key file. */
  readonly tokens: SessionTokens | undefined
  /** Verifies the provider's logout tokens. Undefined if they are not configured. */
  readonly logouts: LogoutTokens | undefined
  /** The files to check for changes, by the name of their setting. A reload returns true if the keys have changed. */
  readonly files = new Map<string, () => boolean>()

  /** @throws INVALID_OPTION if a file or its keys are invalid */
  constructor(options: IdentityKeysOptions) {
    this.#options = options
    const { keysFile, logout } = options.settings
    const sessionKeys = this.#loadFile(KEYS_FILE_SETTING, keysFile, verifyingKeys, (keys) =>
      withOptionName(KEYS_FILE_SETTING, () => this.tokens!.replaceKeys(keys)),
    )
    const providerKeys = this.#loadFile(LOGOUT_FILE_SETTING, logout.keysFile, checkedIssuerKeys)
    this.tokens = sessionKeys && this.#createTokenVerifier(sessionKeys())
    this.logouts = logout.issuer === undefined ? undefined : this.#createLogoutVerifier(logout.issuer, providerKeys)
  }

  /**
   * Reads a key file, adds it to {@link files}, and returns a function that gives its current keys.
   * @param onChange called when a reload finds other keys. If it throws, the previous keys stay current
   */
  #loadFile<K>(
    option: string,
    path: string | undefined,
    parse: (jwks: Jwks, option: string) => K,
    onChange?: (keys: K) => void,
  ): (() => K) | undefined {
    if (path === undefined) return undefined
    const read = () => parse(readKeyFile(path, option, this.#options.settings.limits.maxKeysBytes), option)
    let current = read()
    this.files.set(option, () => {
      const keys = read()
      if (JSON.stringify(keys) === JSON.stringify(current)) return false
      onChange?.(keys)
      current = keys
      return true
    })
    return () => current
  }

  #createTokenVerifier(keys: TokenKeys): SessionTokens {
    const { settings, sessions } = this.#options
    // The configuration check guarantees an issuer and an audience if there is a key file.
    const options = { issuer: settings.issuer!, audience: settings.audience, keys, sessions: lazySessions(sessions) }
    return withOptionName(KEYS_FILE_SETTING, () => sessionTokens(options))
  }

  #createLogoutVerifier(issuer: string, fileKeys: (() => Jwks) | undefined): LogoutTokens {
    const { settings, clock, sessions, onFetchError } = this.#options
    const { audience, keysUrl, algorithms, maxAge } = settings.logout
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
}

/** Checks the key files as a starting server would, without opening a store. @throws INVALID_OPTION */
export const checkKeyFiles = ({ identity }: ServerSettings): void => {
  const sessions = (): never => {
    throw new SojournError('REPLICA_CLOSED', 'no store is open')
  }
  new IdentityKeys({ settings: identity, clock: systemClock, sessions, onFetchError: () => {} })
}

/** A clock with the region's time, so that a wrong machine clock does not cause logout tokens to be rejected. */
const regionClock = (clock: Clock, sessions: () => TokenSessions): Clock => ({
  now: () => sessions().now?.() ?? clock.now(),
  monotonic: () => clock.monotonic(),
  after: (delayMs, callback) => clock.after(delayMs, callback),
  soon: (callback) => clock.soon(callback),
  endOfTurn: (callback) => clock.endOfTurn(callback),
})

/** Resolves the sessions on each call, because the verifier is created before the store is open. */
const lazySessions = (sessions: () => TokenSessions): TokenSessions => ({
  get: (id) => sessions().get(id),
  rotate: (id, options) => sessions().rotate(id, options),
  isLive: (handle) => sessions().isLive(handle),
  isLiveNow: (handle) => {
    const store = sessions()
    return store.isLiveNow ? store.isLiveNow(handle) : store.isLive(handle)
  },
  now: () => sessions().now?.(),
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
