/** The warnings that a server logs at startup about risky settings, a restored store and too little memory. */

import { memoryShortage, tryOrUndefined } from '@sojourn/core/internal'
import { readText } from '@sojourn/net'
import { RESTORED_WITHOUT_PEERS } from '@sojourn/region'
import { isLoopback } from './admin/hosts.js'
import type { Config } from './config/load.js'
import { unquote } from './config/sources.js'
import { ACCESS_MASK, exposureOf, pathExists } from './files.js'
import type { Logger } from './log.js'

/** Logs the settings that are valid but risky or have no effect. `sojourn config check` prints the same. */
export const warnOfRiskySettings = (config: Config, log: Pick<Logger, 'info' | 'warn'>): void => {
  const { settings } = config
  const { clients, admin, identity, redis, memcached, restoredDangerouslyServeAtOnce } = settings
  // Clients bring their own TLS key, so their listener warns only once a caller has come without one.
  for (const [name, { host, port, tls }] of Object.entries({ admin, identity, redis, memcached }))
    if (port !== undefined && tls.certFile === undefined && !isLoopback(host))
      log.warn(
        { listener: name },
        'listens beyond this machine without TLS, so anyone on the network can read the traffic. Set its tls, unless a proxy in a private network ends TLS',
      )
  for (const [name, { dangerouslyAllowAnyone }] of Object.entries({ clients, admin, redis, memcached }))
    if (dangerouslyAllowAnyone)
      log.warn(
        { listener: name },
        'accepts anyone without a token. Give the clients tokens, and remove dangerouslyAllowAnyone',
      )
  if ([clients, redis, memcached].every(({ port }) => port === undefined))
    log.info(
      {},
      'accepts no clients. Apps can open its location with openRegion; for connect, set clients.port (--clients-port)',
    )
  if (clients.port !== undefined && clients.tls.certFile === undefined)
    for (const { name } of config.readTokens().filter(({ isWeakKey }) => isWeakKey))
      log.warn(
        { option: 'tokens' },
        `has a token for ${name} that is too short to be a TLS key, so it can be guessed from a recorded handshake. Replace it with one of at least 128 bits, from \`openssl rand -hex 32\``,
      )
  if (settings.keyspace.whole.length > 0 && settings.keyspace.merge.length === 0)
    log.warn({ option: 'keyspace.whole' }, 'has no effect, because no JSON merges. Set keyspace.merge, or remove it')
  for (const option of ['secret', 'acceptedSecret', 'subjectKey'] as const)
    if (config[option] !== undefined && unquote(config[option]) !== config[option])
      log.warn(
        { option },
        'has spaces or quotes around it, which count as part of it. Give it in the same way everywhere, or leave them out everywhere',
      )
  for (const option of findExposedKeyFiles(settings))
    log.warn(
      { option },
      'is a file of secret keys that other users of this machine can open. Restrict its mode to 600, or mount it read-only',
    )
  if (restoredDangerouslyServeAtOnce)
    log.warn(
      'serves a restored backup at once, so ended sessions may show again. Remove restoredDangerouslyServeAtOnce after this start',
    )
}

/** Explains why a store that was just restored from a backup accepts no clients yet. */
export const warnIfRestored = ({ settings }: Config, log: Pick<Logger, 'warn'>): void => {
  const peers = Object.keys(settings.peers)
  if (settings.restoredDangerouslyServeAtOnce) return
  log.warn(
    { peers },
    peers.length === 0
      ? `accepts no clients yet: ${RESTORED_WITHOUT_PEERS}`
      : 'accepts no clients yet: restored from a backup, and every peer must first report what ended since. Start the peers, or remove those that are gone',
  )
}

/** Returns the settings whose key files other users can read, as with a mounted secret that `chmod` cannot fix. */
const findExposedKeyFiles = ({ encryptionKeysFile, identity }: Config['settings']): string[] => {
  const { keysFile, limits } = identity
  const isExposed = (path: string | undefined, accessMask: number) =>
    path !== undefined && pathExists(path) && exposureOf(path, accessMask) !== 'private'
  const exposed: string[] = isExposed(encryptionKeysFile, ACCESS_MASK.all) ? ['encryptionKeysFile'] : []
  if (isExposed(keysFile, ACCESS_MASK.groupToo) && holdsPrivateKey(keysFile!, limits.maxKeysBytes))
    exposed.push('identity.keysFile')
  return exposed
}

/** Returns false for an unreadable file, which is reported when its keys are loaded. */
const holdsPrivateKey = (path: string, maxBytes: number): boolean =>
  /"[dk]"\s*:/.test(tryOrUndefined(() => readText(path, 'identity.keysFile', maxBytes)) ?? '')

/** Logs the budget of memory, and warns if the container is too small for it. */
export const reportMemory = ({ settings: { memory } }: Config, log: Pick<Logger, 'info' | 'warn'>): void => {
  log.info({ budgetMb: Math.round(memory / 2 ** 20) }, 'memory')
  const shortage = memoryShortage(memory)
  if (shortage) log.warn(shortage)
}
