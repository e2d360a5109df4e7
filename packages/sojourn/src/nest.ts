/** The entry point `sojourn/nest`: sessions for Nest, on Express and on Fastify. */
import { ConfigurableModuleBuilder, Inject, type NestModule, type OnApplicationShutdown } from '@nestjs/common'
import { HttpAdapterHost } from '@nestjs/core'
import type { SessionApi } from '@sojourn/core'
import { checkPeer, type MiddlewareOptions, SessionsSource, type ShutdownHooks } from '@sojourn/middleware'
import { session as expressMiddleware } from '@sojourn/middleware/express'
import { session as fastifyPlugin } from './fastify.js'

export type * from './adapter-types.js'

checkPeer('@nestjs/core')

/**
 * The injection token for the open region or client.
 * @example constructor(@Inject(SESSIONS) private readonly sessions: SessionApi) {}
 */
export const SESSIONS = 'sojourn sessions'

const OPTIONS_TOKEN = 'sojourn options'
const STORE_TOKEN = 'sojourn store'

interface OpenedStore extends ShutdownHooks {
  readonly sessions: SessionApi
}

const openStore = async ({ sessions }: MiddlewareOptions): Promise<OpenedStore> => {
  const source = SessionsSource.of(sessions)
  return { ...source.shutdownHooks(true), sessions: await source.sessions() }
}

const { ConfigurableModuleClass } = new ConfigurableModuleBuilder<MiddlewareOptions>({
  optionsInjectionToken: OPTIONS_TOKEN,
})
  .setClassMethodName('forRoot')
  .setExtras({}, (definition) => ({
    ...definition,
    global: true,
    providers: [
      ...(definition.providers ?? []),
      { provide: STORE_TOKEN, inject: [OPTIONS_TOKEN], useFactory: openStore },
      { provide: SESSIONS, inject: [STORE_TOKEN], useFactory: ({ sessions }: OpenedStore) => sessions },
    ],
    exports: [SESSIONS],
  }))
  .build()

/**
 * Gives each request its session as `request.session`, which `@Session()` injects, and saves the changes before the
 * response. A function as `sessions` is called when the app starts, and its result is closed when the app shuts down.
 *
 * @example @Module({ imports: [SessionModule.forRoot({ sessions: () => openRegion({ region: 'eu', location: './data/eu' }) })] })
 */
export class SessionModule extends ConfigurableModuleClass implements NestModule, OnApplicationShutdown {
  readonly #options: MiddlewareOptions
  readonly #sessions: SessionApi
  readonly #store: OpenedStore | undefined
  readonly #host: HttpAdapterHost
  #isMounted = false

  constructor(options: MiddlewareOptions, sessions: SessionApi, host: HttpAdapterHost, store?: OpenedStore) {
    super()
    this.#options = options
    this.#sessions = sessions
    this.#store = store
    this.#host = host
    // Mount at once, and so before any middleware that the app adds, such as Passport's.
    this.#mount()
    // With `Test.createTestingModule`, the HTTP server is created later.
    host.init$?.subscribe(() => this.#mount())
  }

  /** A hook of Nest. It mounts the middleware in test modules of Nest 10, which has no `init$`. */
  configure() {
    this.#mount()
  }

  #mount() {
    const { httpAdapter } = this.#host
    if (this.#isMounted || !httpAdapter) return
    this.#isMounted = true
    const options = { ...this.#options, sessions: SessionsSource.borrow(this.#sessions) }
    if (httpAdapter.getType() === 'fastify') httpAdapter.getInstance().register(fastifyPlugin, options)
    else httpAdapter.use!(expressMiddleware(options))
  }

  /** A hook of Nest, which runs before it waits for the open requests. */
  beforeApplicationShutdown() {
    this.#store?.drain()
  }

  async onApplicationShutdown() {
    await this.#store?.release()
  }
}

// Applies the constructor's parameter decorators by hand, because this package is compiled without them.
for (const [index, token] of [OPTIONS_TOKEN, SESSIONS, HttpAdapterHost, STORE_TOKEN].entries())
  Inject(token)(SessionModule, undefined, index)
