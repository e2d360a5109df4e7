/** The adapter contract for Express and for plain Node.js servers. */
import { createServer, type RequestListener } from 'node:http'
import { Readable } from 'node:stream'
import { session } from '@sojourn/middleware/express'
import type { Response } from 'express'
import { change, describeAnswers, serving } from '#support/adapters/answers.js'
import { CONTRACT_OPTIONS, describeFramework, type StartApp } from '#support/adapters/contract.js'
import { overHttp2 } from '#support/adapters/http2.js'
import { specifierOf, withOldVersions } from '#support/adapters/old-versions.js'
import { answer } from '#support/apps/routes.mjs'

const ANSWERS: Record<string, (response: Response) => unknown> = {
  '/redirect': (response) => response.redirect('/'),
  '/stream': (response) => Readable.from(['one', 'two']).pipe(response),
  '/throw': () => {
    throw Object.assign(new Error('taken'), { status: 409 })
  },
  '/large': (response) => response.send('never sent'),
}

const underExpress =
  (module: string): StartApp =>
  async (sessions) => {
    const { default: express } = await import(specifierOf(module))
    const app = express()
    // Keeps the error page from being logged.
    app.set('env', 'test')
    app.use(session({ sessions, ...CONTRACT_OPTIONS }))
    // biome-ignore lint/suspicious/noExplicitAny: the versions have different types.
    app.use((req: any, res: any, next: any) => {
      const special = ANSWERS[req.path]
      if (special === undefined) return answer(req.url, req.session).then((result) => res.json(result), next)
      change(req.path, req.session)
      special(res)
    })
    return serving(createServer(app as RequestListener).listen(0, '127.0.0.1'))
  }

for (const [name, module] of [...withOldVersions(['Express 4', 'express-4']), ['Express 5', 'express']] as const) {
  describeFramework(name, underExpress(module))
  describeAnswers(name, underExpress(module), { '/redirect': 302, '/stream': 200, '/throw': 409, '/large': 413 })
}

/** An Express app does not run on HTTP/2, but its middleware does. */
const underNode: StartApp = (sessions) => {
  const middleware = session({ sessions, ...CONTRACT_OPTIONS })
  const server = createServer((request, response) =>
    middleware(request, response, async (error) => {
      if (error) response.writeHead((error as { status: number }).status).end()
      else response.end(JSON.stringify(await answer(request.url!, Reflect.get(request, 'session'))))
    }),
  )
  return serving(server.listen(0, '127.0.0.1'))
}

describeFramework('Node.js over HTTP/2', overHttp2(underNode))
