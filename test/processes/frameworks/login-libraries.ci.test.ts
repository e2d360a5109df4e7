/** The real express-openid-connect, with the stores of examples/recipes. */
import { randomUUID } from 'node:crypto'
import { copyFile, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { AnyData } from '@sojourn/core'
import express, { type Express } from 'express'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { SojournStore } from 'sojourn'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { CI_LIBRARIES, install } from '#support/installs/frameworks.js'
import { emptyDirectory } from '#support/pages/snippets.js'
import { ROOT } from '#support/sources.js'

const installed = await install('login-libraries', CI_LIBRARIES['login-libraries'])

const LOGOUT = { events: { 'http://schemas.openid.net/event/backchannel-logout': {} } }

const listening = async (app: Express) => {
  const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  return url
}

/** A provider whose code is the nonce of the login, and whose only user is ada. */
const startProvider = async () => {
  const { privateKey, publicKey } = await generateKeyPair('RS256')
  const app = express().use(express.urlencoded())
  const issuer = await listening(app)
  const token = (claims: object) =>
    new SignJWT({ iss: issuer, aud: 'shop', sub: 'ada', jti: randomUUID(), ...claims })
      .setProtectedHeader({ alg: 'RS256' })
      .setIssuedAt()
      .setExpirationTime('1h')
      .sign(privateKey)
  const answers: Record<string, (body: AnyData) => Promise<object>> = {
    '/keys': async () => ({ keys: [await exportJWK(publicKey)] }),
    '/token': async ({ code }) => ({
      token_type: 'Bearer',
      access_token: code,
      id_token: await token({ nonce: code }),
    }),
    '/.well-known/openid-configuration': async () => ({
      issuer,
      jwks_uri: `${issuer}/keys`,
      token_endpoint: `${issuer}/token`,
      authorization_endpoint: `${issuer}/authorize`,
    }),
  }
  app.use(async (req, res) => void res.json(await answers[req.path]!(req.body)))
  return { issuer, token }
}

const startApp = async (stores: object) => {
  const { auth } = createRequire(join(installed!, 'package.json'))('express-openid-connect')
  const [{ issuer, token }, app] = [await startProvider(), express()]
  const baseURL = await listening(app)
  const client = { clientID: 'shop', clientSecret: 'of the shop', authorizationParams: { response_type: 'code' } }
  app.use(auth({ issuerBaseURL: issuer, baseURL, secret: 'of the cookies', authRequired: false, ...client, ...stores }))
  app.get('/', (req: AnyData, res) => res.json(req.oidc.user?.sub ?? null))
  const cookies = new Map<string, string>()
  const get = async (path: string) => {
    const headers = { cookie: [...cookies.values()].join('; ') }
    const response = await fetch(baseURL + path, { headers, redirect: 'manual' })
    for (const [pair = ''] of response.headers.getSetCookie().map((line) => line.split(';')))
      cookies.set(pair.split('=')[0]!, pair)
    return response
  }
  const user = async () => (await get('/')).json()
  /** Logs in, and out at the provider. Returns the user after each. */
  return async () => {
    const { searchParams } = new URL((await get('/login')).headers.get('location')!)
    await get(`/callback?code=${searchParams.get('nonce')}&state=${searchParams.get('state')}`)
    const before = await user()
    const body = new URLSearchParams({ logout_token: await token(LOGOUT) })
    await fetch(`${baseURL}/backchannel-logout`, { method: 'POST', body })
    return [before, await user()]
  }
}

describe.skipIf(!installed)('express-openid-connect', () => {
  it('express-openid-connect applies every back-channel logout of a user with the stores of the recipe', async () => {
    const directory = await emptyDirectory()
    onTestFinished(() => rm(directory, { recursive: true }))
    const file = join(directory, 'openid-stores.mjs')
    await copyFile(join(ROOT, 'examples/recipes/openid-stores.js'), file)
    const { stores } = await import(pathToFileURL(file).href)
    const round = await startApp(stores((await regionOfTest()).sessions))
    for (let count = 0; count < 3; count++) expect(await round()).toEqual(['ada', null])
  })

  it('a SojournStore refuses its second logout of a user, and names the right store', async () => {
    const onSaveError = vi.fn()
    const store = new SojournStore({ sessions: (await regionOfTest()).sessions, onSaveError })
    const round = await startApp({ session: { store }, backchannelLogout: true })
    await round()
    await round()
    expect(String(onSaveError.mock.calls[0]![0].error)).toContain('sojournDriver')
  })
})
