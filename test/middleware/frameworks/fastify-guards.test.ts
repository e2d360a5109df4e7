/** A hook of Fastify that answers a request stops it, although the response waits for a save. */
import fastify, { type FastifyReply } from 'fastify'
import { session as onFastify } from 'sojourn/fastify'
import { expect, it, vi } from 'vitest'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { regionOfTest } from '#support/adapters/session-app.js'

const optionsOfTest = async () => ({ sessions: (await regionOfTest()).sessions, ...CONTRACT_OPTIONS })

const guards: [string, (reply: FastifyReply) => unknown][] = [
  ['redirect', (reply) => void reply.redirect('/login')],
  ['returned redirect', (reply) => reply.redirect('/login')],
  ['raw answer', ({ raw }) => void raw.writeHead(302).end()],
]

it.each(guards)(
  "Fastify runs no handler after a preHandler hook's %s, whether or not the session is saved",
  async (_, refuse) => {
    const app = fastify()
    const options = await optionsOfTest()
    await app.register(onFastify, options).register(onFastify, options)
    const handler = vi.fn(async () => 'secret')
    app.addHook('preHandler', async ({ session, url }, reply) => {
      if (url === '/save') Object.assign(session, { returnTo: url })
      return refuse(reply)
    })
    app.get('/*', handler)
    const [plain, saved] = [await app.inject('/'), await app.inject('/save')]
    expect([plain.statusCode, saved.statusCode, saved.cookies.length]).toEqual([302, 302, 1])
    expect(handler).not.toHaveBeenCalled()
  },
)
