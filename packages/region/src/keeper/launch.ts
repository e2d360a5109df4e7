/** Finds out whether this process can start a keeper, and with which program, flags and environment. */
import { existsSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isBytes, isPlainObject, readSystemFile, tryOrUndefined } from '@sojourn/core/internal'

/** The release rewrites this path, and a constant hides it from the bundlers of apps. */
const PROGRAM = '../../../region/dist/keeper.js'
const MANIFEST = 'sojourn/package.json'
const PROGRAM_IN_PACKAGE = 'lib/region/dist/keeper.js'

export const NO_PROGRAM = 'the package sojourn or the working directory is missing, as in a bundle or after a deploy'

/** Returns the keeper's program: the one beside this file or, for a bundle, that of the installed package. */
export const findProgram = (): string | undefined => {
  const resolve = (name: string) =>
    process
      .getBuiltinModule('node:module')
      .createRequire(import.meta.url)
      .resolve(name)
  const path =
    tryOrUndefined(() => resolve(PROGRAM)) ?? tryOrUndefined(() => join(dirname(resolve(MANIFEST)), PROGRAM_IN_PACKAGE))
  return path && existsSync(path) ? path : undefined
}

export const isUsableDirectory = (path: string | undefined): boolean => path !== undefined && existsSync(path)

/** Returns the reason why this runtime cannot start a keeper, if there is one. */
export const runtimeObstacle = (): string | undefined => {
  const { versions, permission, getBuiltinModule } = process
  if (versions.bun || versions.deno || versions.electron) return 'it needs Node.js'
  // Their executable would start the app again.
  if ('pkg' in process || getBuiltinModule('node:sea')?.isSea()) return 'the app is a single executable'
  if (permission) return 'it would not have the limits of --permission'
  return getBuiltinModule('node:worker_threads').isMainThread ? undefined : 'the region was opened in a worker thread'
}

/** No option is nested this deeply, but the state of an app's sink may refer to itself. */
const MAX_OPTION_DEPTH = 8

/** Returns the reason why options cannot be sent to a keeper, if there is one. A copy would lose an object's methods. */
export const optionObstacle = (value: unknown, path: readonly string[] = []): string | undefined => {
  if ((typeof value !== 'object' && typeof value !== 'function') || value === null || isBytes(value)) return undefined
  if ((!isPlainObject(value) && !Array.isArray(value)) || path.length > MAX_OPTION_DEPTH)
    return `the option ${path.slice(0, 2).join('.')} has code, which stays in this process`
  for (const [name, part] of Object.entries(value)) {
    const obstacle = optionObstacle(part, [...path, name])
    if (obstacle) return obstacle
  }
  return undefined
}

/** The flags that decide whom a process trusts and how it connects. All others are meant for the app's code. */
const NETWORK_FLAG =
  /^--(use-\w+-ca|tls-(min|max|cipher)|openssl-|(enable|force)-fips|(no-)?network-family-autoselection)/
/** Those of them whose value may be the next argument. */
const FLAG_WITH_VALUE = /^--(tls-cipher-list|openssl-config|network-family-autoselection-attempt-timeout)$/
/** Yarn's Plug'n'Play resolves packages with these preloaded files. */
const RESOLVER = /\.pnp\.(cjs|loader\.mjs)$/

/** Picks the keeper's flags from those of the app. It gets no inspector, loader, `--env-file` or `--watch`. */
export const keeperFlags = (execArgv: readonly string[], nodeOptions = ''): string[] => {
  const words = (nodeOptions.match(/(?:[^\s"]|"[^"]*")+/g) ?? []).map((word) => word.replaceAll('"', ''))
  return [...words, ...execArgv].flatMap((word, index, all) => {
    const next = all[index + 1] ?? ''
    if (FLAG_WITH_VALUE.test(word) || (/^-[^=]+$/.test(word) && !next.startsWith('-') && RESOLVER.test(next)))
      return [word, next]
    return NETWORK_FLAG.test(word) || (word.startsWith('--') && RESOLVER.test(word)) ? [word] : []
  })
}

/** The variables that Node.js and the system read before any code runs. */
const START_VARIABLE =
  /^(PATH|HOME|TZ|LANG|LC_\w+|TMPDIR|TE?MP|SYSTEMROOT|(DY)?LD_\w+|MALLOC_\w+|UV_\w+|SSL_CERT_\w+|OPENSSL_\w+|RES_OPTIONS|LOCALDOMAIN|NODE_(ENV|PATH|ICU_DATA|EXTRA_CA_CERTS|USE_SYSTEM_CA|COMPILE_CACHE))$/i

const variablesLike = (pattern: RegExp, env: NodeJS.ProcessEnv): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(env).filter(([name]) => pattern.test(name)))

export const startEnvironment = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv => variablesLike(START_VARIABLE, env)

/**
 * The variables that are read later: by TLS, and by the database drivers of an archive. They may be secrets, so they are
 * sent in a message. A keeper gets no others, because those of a supervisor or of `node --watch` would change it.
 */
const LATER_VARIABLE = /^(NODE_TLS_REJECT_UNAUTHORIZED|PG\w+|(MONGODB|OIDC|AWS|AZURE|KRB5)_?\w+|USER(NAME)?|APPDATA)$/i

export const laterEnvironment = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv => variablesLike(LATER_VARIABLE, env)

/** True if this process accepts connections, and so is no short job. Workers of `node:cluster` leave that to the primary. */
export const isServer = (): boolean =>
  tryOrUndefined(
    () =>
      Object(process.getBuiltinModule('node:cluster')).isWorker ||
      process.getActiveResourcesInfo().includes('TCPServerWrap'),
  ) === true

/** Names the control group of this process. Inside a container, all groups have the same path, but not the same inode. */
export const containerName = (): string => {
  const groups = readSystemFile('/proc/self/cgroup')
  return groups === undefined ? '' : `${tryOrUndefined(() => statSync('/sys/fs/cgroup').ino)} ${groups}`
}
