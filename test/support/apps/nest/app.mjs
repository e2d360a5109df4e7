/** A Nest app for the contract of frameworks. It applies its decorators itself, so that nothing compiles it. */
import { All, Controller, Module, Req, Session } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { SessionModule } from 'sojourn/nest'

/**
 * @param answer that of `routes.mjs`
 * @param options those of the session module
 * @param adapter that of Fastify; Express is the default
 */
export const createApp = (answer, options, adapter) => {
  class Routes {
    answer(request, session) {
      return answer(request.url, session, request)
    }
  }
  Req()(Routes.prototype, 'answer', 0)
  Session()(Routes.prototype, 'answer', 1)
  All(['/', ':path'])(Routes.prototype, 'answer', Object.getOwnPropertyDescriptor(Routes.prototype, 'answer'))
  Controller()(Routes)

  class App {}
  Module({ imports: [SessionModule.forRoot(options)], controllers: [Routes] })(App)
  return NestFactory.create(App, ...(adapter ? [adapter] : []), { logger: false, abortOnError: false })
}
