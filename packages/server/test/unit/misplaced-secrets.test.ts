/** Secrets in the wrong setting, and comments in env files. */
import { generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { openRegion } from '@sojourn/region'
import { session } from 'sojourn/express'
import { logoutTokens } from 'sojourn/identity'
import { describe, expect, it } from 'vitest'
import { temporary } from '#support/regions/replica.js'
import { SETTINGS } from '../../src/config/catalogue.js'
import { loadConfig } from '../../src/config/load.js'

const PEM = `${generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })}`
/** Each secret, with a part of it that must not be shown. */
const SECRETS = [
  ['Zq7vK2mXp9RtLw4NcY8bHd3FgJ6sUe1AoTi5xCn0Dy4', 'Lw4NcY8b'],
  ['/q7vK2mXp9/tLw4NcY8b+d3FgJ6s/e1AoTi5xCn0Dy4=', 'Lw4NcY8b'],
  ['9f86d081884c7d659a2feaa0c55ad015', '884c7d65'],
  ['correct horse battery staple', 'horse'],
  ['postgres://app:hunter2@db.invalid/shop', 'hunter2'],
  [PEM, PEM.split('\n')[1]!.slice(24, 44)],
] as const

const load = (env: NodeJS.ProcessEnv, file?: string) =>
  loadConfig({ file, env: { SOJOURN_REGION: 'eu', ...env }, flags: new Map() })

const errorOf = async (call: () => unknown): Promise<string> => {
  try {
    await call()
    return ''
  } catch (error) {
    return inspect(error, { depth: 5 })
  }
}

describe.each(SECRETS.map(([secret, part], index) => ({ secret, part, index })))(
  'secret $index',
  ({ secret, part }) => {
    it('no setting shows it when it is refused', async () => {
      const showing = []
      for (const { env } of SETTINGS)
        if ((await errorOf(() => load({ [env]: secret }))).includes(part)) showing.push(env)
      expect(showing).toEqual([])
    })

    it('no option beside the right one shows it', async () => {
      const open = (options: object) =>
        openRegion({ region: 'eu', location: ':memory:', secret: 's'.repeat(32), ...options })
      for (const call of [
        () => open({ listen: { port: 0 }, tls: { certFile: import.meta.filename, keyFile: secret } }),
        () => open({ encryption: { keys: { first: new Uint8Array(32) }, active: secret } }),
        () => open({ listen: secret }),
        () => session({ sessions: () => open({}), cookie: secret as never }),
        () => logoutTokens({ issuer: 'https://login.invalid', audience: 'shop', keys: secret as never }),
      ]) {
        const error = await errorOf(call)
        expect(error).toContain('INVALID_OPTION')
        expect(error).not.toContain(part)
      }
    })
  },
)

it('an error in a YAML file gives its position, and does not quote the line', async () => {
  const file = join(await temporary(), 'sojourn.yaml')
  writeFileSync(file, 'region: eu\nsecret: correct: horse battery staple\n')
  const error = await errorOf(() => load({}, file))
  expect(error).toContain('line 2')
  expect(error).not.toContain('horse')
})

it('the path of a missing file is shown', async () => {
  for (const path of ['/run/secrets/sojourn-link-secret', 'secrets/link-secret', 'the-link-secret.txt'])
    expect(await errorOf(() => load({ SOJOURN_SECRET_FILE: path }))).toContain(path)
})

describe('comments in env files', () => {
  it.each([
    ['"eu"\t# Frankfurt', 'eu'],
    ['"eu #1"', 'eu #1'],
    ['eu#1', 'eu#1'],
  ])('the region %j is %j', (text, region) => {
    expect(load({ SOJOURN_REGION: text }).settings.region).toBe(region)
  })

  it('text with a comment needs quotes, because a shell may have removed them', () => {
    expect(load({ SOJOURN_DATA: '"./shop #2" # the second' }).settings.data).toBe('./shop #2')
    expect(() => load({ SOJOURN_DATA: './shop #2' })).toThrow('SOJOURN_DATA contains " #"')
  })

  it('a number loses its comment, and a secret stays whole', () => {
    const secret = 'sixteen characters # and more'
    const config = load({ SOJOURN_SHARDS: '4 # one a core', SOJOURN_SECRET: secret })
    expect([config.settings.shards, config.secret]).toEqual([4, secret])
  })
})

it('a server does not start with a timeout that looks like seconds, unless it has a unit', () => {
  expect(() => load({ SOJOURN_SESSION_IDLE_TIMEOUT: '86400' })).toThrow("for 86400 seconds write '1d'")
  expect(load({ SOJOURN_SESSION_IDLE_TIMEOUT: '86400ms' }).settings.session.idleTimeout).toBe(86_400)
})
