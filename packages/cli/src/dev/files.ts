/**
 * The working directory of `sojourn dev`. It holds the generated secrets and tokens, the ports of the last run, and a
 * config file and a data directory for each region.
 */
import { createHash } from 'node:crypto'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { systemRandom, tryOrUndefined } from '@sojourn/core/internal'
import { readText } from '@sojourn/net'
import { lockDirectory, makePrivateDirectory, writeWhole } from '@sojourn/store'
import { HOST, type RegionPlan } from './plan.js'

const SECRET_BYTES = 24
/** Shorter than the default, because a user is waiting at the terminal. */
const SHUTDOWN_TIMEOUT = '5s'
/** The session fields that the console shows: those of the sample visitors, and those common in apps. */
const SHOWN_DATA = ['/cart', '/locale', '/user', '/passport', '/views']

export type ClusterDirectory = Awaited<ReturnType<typeof openClusterDirectory>>

/** Reads a secret, or creates it on first use. It is kept, so that clients of a previous run still work. */
const ensureSecret = (file: string): string => {
  if (!existsSync(file)) writeWhole(file, `${Buffer.from(systemRandom.bytes(SECRET_BYTES)).toString('base64url')}\n`)
  return readText(file, 'data').trim()
}

const hashToken = (token: string): string => `sha256:${createHash('sha256').update(token).digest('hex')}`

const renderConfig = (plan: readonly RegionPlan[], ownRegion: RegionPlan, directory: string): string => {
  const others = plan.filter(({ name }) => name !== ownRegion.name)
  const peerMap = (addressOf: (region: RegionPlan) => string) => {
    const entries = others.map((region) => `${region.name}: ${addressOf(region)}`)
    return `{ ${entries.join(', ')} }`.replace('{  }', '{}')
  }
  const quotedPath = (name: string) => JSON.stringify(join(directory, name))
  return `# Written by \`sojourn dev\` at each start.
region: ${ownRegion.name}
data: ${quotedPath(ownRegion.name)}
secretFile: ${quotedPath('link.secret')}
tokensFile: ${quotedPath('tokens')}
peers: ${peerMap(({ links }) => `'ws://${HOST}:${links}'`)}
links: { host: ${HOST}, port: ${ownRegion.links} }
clients: { host: ${HOST}, port: ${ownRegion.clients} }
admin:
  host: ${HOST}
  port: ${ownRegion.admin}
  peers: ${peerMap(({ admin }) => `'http://${HOST}:${admin}'`)}
console: { showData: [${SHOWN_DATA.join(', ')}] }
shutdownTimeout: ${SHUTDOWN_TIMEOUT}
`
}

/**
 * Creates or reopens the directory, and locks it. Without a path, it creates a temporary one.
 * @throws STORE_FAILED; STORE_LOCKED if another cluster uses it
 */
export const openClusterDirectory = async (dataPath: string | undefined) => {
  const isTemporary = dataPath === undefined
  const path = isTemporary ? mkdtempSync(join(tmpdir(), 'sojourn-dev-')) : resolve(dataPath)
  makePrivateDirectory(path)
  const lock = lockDirectory(path)
  await lock.takeKernelLock()
  lock.writeOwnerFile()
  ensureSecret(join(path, 'link.secret'))
  const tokens = { app: ensureSecret(join(path, 'app.token')), ops: ensureSecret(join(path, 'ops.token')) }
  const planFile = join(path, 'ports.json')
  writeWhole(join(path, 'tokens'), `app:write:${hashToken(tokens.app)}\nops:admin:${hashToken(tokens.ops)}\n`)
  const configPathOf = (region: string): string => join(path, `${region}.yaml`)
  return {
    path,
    /** True if the directory is removed on exit, with all sessions. */
    isTemporary,
    /** The generated tokens: `app` has the scope `write`, and `ops` has the scope `admin`. */
    tokens,
    /** The plan of the previous run in this directory. If its file is missing or damaged, new ports are chosen. */
    lastPlan: tryOrUndefined((): readonly RegionPlan[] => JSON.parse(readFileSync(planFile, 'utf8'))),
    configPathOf,
    /** Writes the settings of each region. @throws STORE_FAILED */
    writeConfigs(plan: readonly RegionPlan[]) {
      for (const ownRegion of plan) writeWhole(configPathOf(ownRegion.name), renderConfig(plan, ownRegion, path))
      writeWhole(planFile, `${JSON.stringify(plan)}\n`)
    },
    async close() {
      await lock.release()
      if (isTemporary) rmSync(path, { recursive: true, force: true })
    },
  }
}
