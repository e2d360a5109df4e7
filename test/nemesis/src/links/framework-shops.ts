/** Installs and builds the travellers' shops with Better Auth and Astro, which are too large for our node_modules. */
import { execFile } from 'node:child_process'
import { cp } from 'node:fs/promises'
import type { RequestListener } from 'node:http'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import type { Region } from '@sojourn/region'

const SOURCES = new URL('../../framework-shops/', import.meta.url)
const ADAPTERS = new URL('../../../../packages/sojourn/dist/', import.meta.url).href

/** For each kind of shop, a function that creates its app in a region. */
export type Shops = { readonly [kind: string]: (sessions: Region) => RequestListener }

const build = async (cwd: string): Promise<{ loadShops(adapters: string): Promise<Shops> }> => {
  const options = { cwd, env: { ...process.env, ASTRO_TELEMETRY_DISABLED: '1' } }
  await cp(SOURCES, cwd, { recursive: true })
  await promisify(execFile)('npm', ['install', '--no-audit', '--no-fund'], options)
  await promisify(execFile)('npm', ['exec', '--no', 'astro', 'build'], options)
  return import(pathToFileURL(join(cwd, 'shops.mjs')).href)
}

let built: ReturnType<typeof build> | undefined

/** Returns shops without users. @param directory holds the build of the first call, and must last for the run */
export const frameworkShops = async (directory: string): Promise<Shops> => {
  built ??= build(join(directory, 'framework-shops'))
  return (await built).loadShops(ADAPTERS)
}
