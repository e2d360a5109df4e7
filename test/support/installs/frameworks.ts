/** Installs frameworks and other packages that are too large or too old for this repository's own node_modules. */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { output } from '../processes/program.ts'
import { ROOT } from '../sources.ts'
import { INSTALLS, madeOnce } from './made-once.ts'

/** Exact versions or ranges, by package. */
export type Versions = { readonly [name: string]: string }

export const nestPackages = (version: string, platform: string): Versions =>
  Object.fromEntries(['common', 'core', platform].map((name) => [`@nestjs/${name}`, version]))

export const reactRouterPackages = (version: string): Versions =>
  Object.fromEntries(
    ['react-router', '@react-router/dev', '@react-router/node', '@react-router/serve'].map((name) => [name, version]),
  )

/** The versions with which CI runs the apps of `test/support/apps`, by folder. It installs them ahead, in this order. */
export const CI_APPS = {
  next: { next: '16.5.3', react: '19.3.1', 'react-dom': '19.3.1' },
  astro: { astro: '7.5.8' },
  sveltekit: { '@sveltejs/kit': '3.7.1', '@sveltejs/adapter-node': '6.0.7' },
  'react-router': reactRouterPackages('8.5.5'),
  nest: nestPackages('12.6.3', 'platform-fastify'),
  hono: { hono: '4.13.27' },
  h3: { h3: '2.1.2' },
} satisfies { readonly [folder: string]: Versions }

/** The libraries that CI also installs ahead, and that need no project. */
export const CI_LIBRARIES = {
  storage: { 'better-auth': '1.7.33', unstorage: '1.17.6' },
  oidc: { 'oidc-provider': '9.17.0', 'openid-client': '6.9.1' },
  'login-libraries': { 'express-openid-connect': '3.4.0' },
  pairs: {
    'csrf-sync': '4.2.1',
    csurf: '1.11.0',
    'keycloak-connect': '26.1.1',
    lusca: '1.7.0',
    'passport-oauth2': '1.8.0',
  },
} satisfies { readonly [name: string]: Versions }

/** The environment for npm and for the frameworks' commands. */
export const NPM = {
  npm_config_update_notifier: 'false',
  npm_config_fund: 'false',
  npm_config_audit: 'false',
  NEXT_TELEMETRY_DISABLED: '1',
  NUXT_TELEMETRY_DISABLED: '1',
  ASTRO_TELEMETRY_DISABLED: '1',
}
const NO_REGISTRY = /\b(ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ENETUNREACH|ETIMEDOUT|ERR_SOCKET_TIMEOUT)\b/

/** Returns the folder, or undefined after a message that the tests are skipped, if the registry cannot be reached. */
export const install = async (name: string, dependencies: Versions): Promise<string | undefined> => {
  const text = JSON.stringify({ private: true, dependencies })
  const key = createHash('sha256').update(process.version).update(text).digest('hex').slice(0, 16)
  try {
    return await madeOnce(join(INSTALLS, `${name}-${key}`), async (place) => {
      await writeFile(join(place, 'package.json'), text)
      // keycloak-connect has an optional dependency that downloads a browser's driver.
      const flags = 'keycloak-connect' in dependencies ? ['--omit=optional'] : []
      await output('npm', ['install', ...flags], { cwd: place, env: NPM })
    })
  } catch (error) {
    if (!NO_REGISTRY.test(String(error))) throw new Error(`${name} needs ${text}`, { cause: error })
    process.stderr.write(`SKIPPED: ${name} is not tested, because the package registry cannot be reached\n`)
    return undefined
  }
}

const dependenciesIn = (folder: string): Versions =>
  JSON.parse(readFileSync(join(ROOT, folder, 'package.json'), 'utf8')).dependencies

/** Returns the dependencies of the app in a folder of the repository, with these versions in place of its ranges. */
export const appDependencies = (folder: string, versions: Versions): Versions => {
  const { sojourn: _, ...dependencies } = { ...dependenciesIn(folder), ...versions }
  return dependencies
}

/** Like {@link install}, and adds the dependencies of Sojourn. */
export const installBesideSojourn = (name: string, dependencies: Versions): Promise<string | undefined> =>
  install(name, { ...dependenciesIn('.'), ...dependencies })
