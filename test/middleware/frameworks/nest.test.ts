/** The adapter contract for Nest, and its session module. */
import { Inject, Module } from '@nestjs/common'
import { Test } from '@nestjs/testing'
import { openRegion, type Region, type SessionApi } from 'sojourn'
import { SESSIONS, SessionModule } from 'sojourn/nest'
import { describe, expect, it } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { CONTRACT_OPTIONS, describeFramework } from '#support/adapters/contract.js'
import { createApp } from '#support/apps/nest/app.mjs'
import { answer } from '#support/apps/routes.mjs'

describeFramework('Nest 12 on Express', async (sessions) => {
  const app = await createApp(answer, { sessions, ...CONTRACT_OPTIONS })
  return serving(await app.listen(0, '127.0.0.1'))
})

describe('the Nest session module', () => {
  it('the Nest module opens and injects the region when the app starts, and closes it with the app', async () => {
    class Devices {
      readonly sessions: SessionApi
      constructor(sessions: SessionApi) {
        this.sessions = sessions
      }
    }
    Inject(SESSIONS)(Devices, undefined, 0)
    class App {}
    const options = { sessions: () => openRegion({ region: 'eu', location: ':memory:' }) }
    const sessions = SessionModule.forRootAsync({ useFactory: async () => options })
    Module({ imports: [sessions], providers: [Devices] })(App)
    const module = await Test.createTestingModule({ imports: [App] }).compile()
    const app = module.createNestApplication()
    // Middleware like Passport's needs the session.
    app.use(({ session }: { session: object }, response: { end(text: string): void }) => response.end(typeof session))
    const { url } = await serving(await app.listen(0, '127.0.0.1'))
    expect(await (await fetch(url)).text()).toBe('object')
    const region = app.get(Devices).sessions as Region
    expect(await region.count()).toBe(0)
    await app.close()
    await expect(region.count()).rejects.toMatchObject({ code: 'REPLICA_CLOSED' })
  })
})
