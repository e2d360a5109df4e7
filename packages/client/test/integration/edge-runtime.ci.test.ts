/** The client in the runtime of Vercel's edge functions. */
import { gzipSync } from 'node:zlib'
import { EdgeVM } from '@edge-runtime/vm'
import { afterEach, expect, it } from 'vitest'
import { bundleForEdge } from '#support/pages/edge-bundle.js'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => opened.close())

const PROGRAM = `
import { connect, isSojournError } from 'sojourn/edge'
globalThis.handle = async (url) => {
  const sessions = await connect({ url, timeout: '30s' })
  const { id, handle } = await sessions.create({ at: new Date(5), bytes: new Uint8Array([1, 255]), cart: { tea: 1 } })
  await sessions.update(id, (draft) => { draft.cart.tea += 1 })
  const { id: next } = await sessions.rotate(id)
  const { data, livesForMs } = await sessions.get(next)
  const error = await sessions.update(id, {}).catch((error) => error)
  return JSON.stringify({ handle, data, lives: livesForMs > 0, isEnded: isSojournError(error, 'SESSION_NOT_FOUND') })
}`

/** Next.js gives edge functions all functions of `process`, and each throws. */
const THROWING = `globalThis.process = { env: {} }
for (const name of ['getBuiltinModule', 'nextTick', 'emitWarning']) process[name] = () => { throw new Error(name) }`

it.each([
  ['a production build', true, ''],
  ['a development build, whose bundler keeps unused code', false, THROWING],
])('the client runs without Node.js modules and globals in %s', async (_, treeshake, globals) => {
  const { code, needs } = await bundleForEdge(PROGRAM, treeshake)
  expect(needs).toEqual([])
  if (treeshake) expect(gzipSync(code).length).toBeLessThan(29_500)
  const { listener, replica } = await opened.serve()
  const vm = new EdgeVM()
  expect(vm.evaluate('typeof process + typeof Buffer + typeof setImmediate')).toBe('undefined'.repeat(3))
  vm.evaluate(globals)
  vm.evaluate(code)
  const seen = JSON.parse(await vm.evaluate(`handle('http://127.0.0.1:${listener.address.port}')`))
  expect(seen).toMatchObject({ lives: true, isEnded: true, data: { at: new Date(5).toJSON(), cart: { tea: 2 } } })
  expect(await replica.isLive(seen.handle)).toBe(true)
})
