/** An OpenID provider for development. It asks for no password, and ends a login whose refresh token is used twice. */
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import express from 'express'
import Provider from 'oidc-provider'

const { APP_URL = 'http://localhost:3000', ISSUER = 'http://127.0.0.1:3001' } = process.env
const HOUR = 3600

const page = (body) => `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Provider</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="/shop.css">
<main><h1>OpenID provider</h1><section>${body}</section></main>
</html>`
const renderLogin = (message = '') =>
  page(`<p role="alert">${message}</p>
    <form class="row" method="post">
      <label>Name <input name="name" required maxlength="40" pattern=".*\\S.*"></label>
      <button>Log in</button><button name="cancel" value="yes" formnovalidate>Cancel</button>
    </form>`)

const WAY_BACK = `<a href="${APP_URL}/">Back to the shop</a>`
const ERROR_PAGE = page(`<p role="alert">This request is over, or not valid.</p>${WAY_BACK}`)

const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })

const provider = new Provider(ISSUER, {
  clients: [
    {
      client_id: 'shop',
      client_secret: 'the secret of the shop',
      grant_types: ['authorization_code', 'refresh_token'],
      redirect_uris: [`${APP_URL}/callback`],
      post_logout_redirect_uris: [`${APP_URL}/`],
      backchannel_logout_uri: `${APP_URL}/backchannel-logout`,
      backchannel_logout_session_required: true, // for the claim `sid`
    },
  ],
  jwks: { keys: [{ ...privateKey.export({ format: 'jwk' }), kid: randomUUID() }] },
  cookies: { keys: [randomUUID()] },
  findAccount: (_ctx, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
  acrValues: ['mfa'],
  issueRefreshToken: () => true,
  rotateRefreshToken: true,
  ttl: {
    // The first token of a login is due at once, so that you see a refresh.
    AccessToken: (ctx) => (ctx.oidc.params.grant_type === 'refresh_token' ? HOUR : 1),
    ...Object.fromEntries(
      ['Grant', 'IdToken', 'Interaction', 'RefreshToken', 'Session'].map((name) => [name, 8 * HOUR]),
    ),
  },
  // By default, the provider posts a logout once, and only to a public address. This app is on localhost.
  async fetch(url, options) {
    const post = () => fetch(url, { ...options, dispatcher: undefined })
    const response = await post()
    if (response.ok) return response
    console.log(`repeating the logout after status ${response.status}`)
    return post()
  },
  features: {
    devInteractions: { enabled: false },
    backchannelLogout: { enabled: true },
    rpInitiatedLogout: {
      logoutSource(ctx, form) {
        ctx.body = page(`${form}<p class="row"><span>Log out at the provider?</span>
          <button form="op.logoutForm" name="logout" value="yes">Log out</button></p>${WAY_BACK}`)
      },
      postLogoutSuccessSource(ctx) {
        ctx.body = page(`<p>You are logged out.</p>${WAY_BACK}`)
      },
    },
  },
  renderError(ctx, { error, error_description }) {
    // After a double click on "Log out", the first request has done the work.
    if (ctx.oidc.route === 'end_session_confirm' && !ctx.oidc.session?.accountId) return ctx.redirect(`${APP_URL}/`)
    console.log(`invalid request: ${error_description ?? error}`)
    ctx.body = ERROR_PAGE
  },
})
provider.on('grant.success', (ctx) => console.log(`granted ${ctx.oidc.params.grant_type}`))
provider.on('grant.error', (_ctx, error) => console.log(`refused ${error.error_detail}`))
provider.on('backchannel.error', (_ctx, error) => console.log(`the logout failed: ${error.message}`))

/**
 * Answers the login form with a page that goes on by itself. After a redirect, the form would stay on the screen, and a
 * second click would cancel the steps that work only once: the code's issue, and the shop's answer with its new cookie.
 */
const finish = async (req, res, result) => {
  const next = await provider.interactionResult(req, res, result)
  res.set('refresh', `0; url=${next}`).send(page('<p role="status">One moment…</p>'))
}

const app = express()
app.use(express.static(fileURLToPath(new URL('public', import.meta.url))))
app.get('/interaction/:uid', async (req, res) => {
  await provider.interactionDetails(req, res) // fails if the login is over
  res.set('cache-control', 'no-store').send(renderLogin())
})
app.post('/interaction/:uid', express.urlencoded(), async (req, res) => {
  if (req.body?.cancel) return finish(req, res, { error: 'access_denied' })
  const accountId = typeof req.body?.name === 'string' ? req.body.name.trim() : ''
  if (accountId === '' || accountId.length > 40)
    return res.status(400).send(renderLogin('Enter a name of up to 40 characters.'))
  const { params, session } = await provider.interactionDetails(req, res)
  const isStepUp = params.acr_values === 'mfa'
  // The provider would log the first user out.
  if (isStepUp && session && session.accountId !== accountId)
    return res.status(400).send(renderLogin('For a second factor, enter the name with which you have logged in.'))
  const grant = new provider.Grant({ accountId, clientId: 'shop' })
  grant.addOIDCScope('openid')
  const factors = isStepUp ? { acr: 'mfa', amr: ['pwd', 'otp'] } : { amr: ['pwd'] }
  const result = { login: { accountId, ...factors }, consent: { grantId: await grant.save() } }
  await finish(req, res, result)
})
app.use(provider.callback())
// The Back button leads to the form of a login that is over.
app.use((error, _req, res, _next) => {
  console.log(`invalid request: ${error.error_description ?? error.message}`)
  res.status(error.status ?? 500).send(ERROR_PAGE)
})

const { port, hostname } = new URL(ISSUER)
app.listen(Number(port), hostname, (error) => {
  if (error) throw error
  console.log(`provider ${ISSUER}`)
})
