/** Writes and logins from other sites in a real browser, because the middleware trusts the headers that it sends. */
import { createServer, type RequestListener } from 'node:http'
import type { AnyData } from '@sojourn/core'
import express from 'express'
import { describe, expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { sessionApp } from '#support/adapters/session-app.js'
import { hasChromium, useChromium } from '#support/pages/chromium.js'

const form = (action: string) => `<form method=post action=${action}></form><script>document.forms[0].submit()</script>`
const NO_REFERRER = '<meta name=referrer content=no-referrer>'

const forgeries = (url: string): Record<string, string> => ({
  form: form(url),
  'no-referrer': NO_REFERRER + form(url),
  sandbox: `<iframe sandbox="allow-forms allow-scripts" srcdoc="${form(url)}"></iframe>`,
  redirect: form('/forward'),
  fetch: `${NO_REFERRER}<script>fetch('${url}', { method: 'POST', mode: 'no-cors', credentials: 'include' })</script>`,
  beacon: `${NO_REFERRER}<script>navigator.sendBeacon('${url}')</script>`,
})

describe.skipIf(!hasChromium)('forged writes', () => {
  const open = useChromium()

  it("in Chromium, the app's own form writes, and no page of another origin does", async () => {
    let report: (outcome: string) => void
    const { url } = await sessionApp(
      {
        '/own': (_req, res) => res.send(NO_REFERRER + form('/pay')),
        '/pay': ({ session }) => report(`paid by ${session.user}`),
      },
      {
        // The browser sends this cookie with every request, so only the middleware protects it.
        cookie: { sameSite: 'none' },
        onError: ({ code }: AnyData, _req, res, _next) => res.end(() => report(code)),
      },
    )
    const pages = forgeries(`${url}/pay`)
    const other = await serving(
      createServer((request, response) => {
        if (request.url === '/forward') response.writeHead(307, { location: `${url}/pay` }).end()
        else response.setHeader('content-type', 'text/html').end(pages[request.url!.slice(1)])
      }).listen(0, '127.0.0.1'),
    )
    onTestFinished(async () => void (await other.stop()))
    const page = await open(`${url}/login`, { origins: [other.url], expectedErrors: /Failed to load resource/ })
    const outcomeOf = (address: string) =>
      new Promise<string>((resolve, reject) => {
        report = resolve
        // Each gets a new tab, because a form's navigation would interrupt the next one.
        page.evaluate(`void window.open(${JSON.stringify(address)})`).catch(reject)
      })
    for (const name of Object.keys(pages)) expect(await outcomeOf(`${other.url}/${name}`), name).toBe('CSRF_REFUSED')
    expect(await outcomeOf(`${url}/own`)).toBe('paid by ada')
  })

  it.each<[string, string, (provider: string) => object, RegExp]>([
    ['an unlisted provider is refused, and the user stays', '', () => ({}), /^ada, after .* page of http:..localhost:/],
    ['a listed provider logs in', '', (provider) => ({ origins: [provider] }), /^bob$/],
    ['a listed provider without a referrer is refused', NO_REFERRER, (one) => ({ origins: [one] }), /^ada, .* hides/],
    [
      'an exempt callback logs in',
      NO_REFERRER,
      () => ({ checkOrigin: (r: AnyData) => r.path !== '/callback' }),
      /^bob$/,
    ],
  ])('in Chromium, the form_post of %s', async (_, head, optionsFor, outcome) => {
    // The provider answers as OAuth 2.0's response mode `form_post` says. Its host name makes it another site.
    const authorize: RequestListener = (request, response) => {
      const callback = new URL(request.url!, 'http://localhost').searchParams.get('redirect_uri')
      const answer = form(callback!).replace('></form>', '><input type=hidden name=id_token value=bob></form>')
      response.setHeader('content-type', 'text/html').end(head + answer)
    }
    const served = await serving(createServer(authorize).listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await served.stop()))
    const provider = served.url.replace('127.0.0.1', 'localhost')
    const seen = Promise.withResolvers<string>()
    let refusal = ''
    const { url }: { url: string } = await sessionApp(
      {
        '/start': (_req, res) => res.redirect(`${provider}/authorize?redirect_uri=${url}/callback`),
        '/callback': (req, res) => {
          req.session.user = req.body.id_token
          res.redirect('/me')
        },
        '/me': ({ session }) => seen.resolve(session.user + refusal),
      },
      {
        ...optionsFor(provider),
        use: [express.urlencoded()],
        onError: ({ message }: AnyData, _req, res, _next) => {
          refusal = `, after ${message}`
          res.status(403).send("<script>location = '/me'</script>")
        },
      },
    )
    const page = await open(`${url}/login`, { origins: [provider], expectedErrors: /Failed to load resource/ })
    await page.evaluate("void window.open('/start')")
    expect(await seen.promise).toMatch(outcome)
  })
})
