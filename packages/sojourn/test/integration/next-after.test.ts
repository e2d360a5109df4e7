/** Changes inside `after` of Next.js, with a model of its tasks. */
import type { AnyData } from '@sojourn/core'
import { afterAll, expect, it, onTestFinished, vi } from 'vitest'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { until } from '#support/until.js'

/** The tasks of a request. As in Next.js, the functions all start when the response has left. */
class Tasks {
  #respond!: () => void
  readonly #responded = new Promise<void>((resolve) => {
    this.#respond = resolve
  })
  readonly #callbacks: Promise<unknown>[] = []
  readonly #promises: unknown[] = []
  readonly callbackQueue = { onIdle: async () => void (await Promise.all(this.#callbacks)) }

  after(task: AnyData): void {
    if (typeof task === 'function') this.#callbacks.push(this.#responded.then(task))
    else this.#promises.push(task)
  }

  async run(): Promise<void> {
    this.#respond()
    await Promise.all([...this.#callbacks, ...this.#promises])
  }
}

let tasks: Tasks
/** The private store of the request in Next.js. */
let getStore: () => unknown
let cookies: { name: string; value: string }[] = []

vi.resetModules()
const MOCKS = {
  'next/headers.js': {
    cookies: async () => ({ getAll: () => cookies, set: (cookie: AnyData) => cookies.push(cookie) }),
    headers: async () => new Headers(),
  },
  'next/cache.js': { io: undefined },
  'next/server.js': { after: (task: unknown) => tasks.after(task) },
  'next/dist/server/app-render/work-async-storage.external.js': {
    workAsyncStorage: { getStore: () => getStore() },
  },
}
for (const [name, module] of Object.entries(MOCKS)) vi.doMock(name, () => module)
afterAll(() => {
  for (const name of Object.keys(MOCKS)) vi.doUnmock(name)
  vi.resetModules()
})
const lateSaves = await import('../../../middleware/src/responses/late-saves.js')
const { session } = await import('sojourn/next')

it.each(['function', 'promise'])('a change in a %s that the app gives to after() is saved', async (kind) => {
  const { sessions } = await regionOfTest()
  cookies = []
  tasks = new Tasks()
  getStore = () => ({ afterContext: tasks })
  const data = await session({ sessions, ...CONTRACT_OPTIONS }).getSession()
  data.seen = []
  await data.save()
  const { id, seen } = data
  const change = async () => {
    await sessions.get(id)
    await new Promise((resolve) => setImmediate(resolve))
    seen.push('tea')
  }
  tasks.after(kind === 'function' ? change : change())
  await tasks.run()
  expect((await sessions.get(id))!.data).toEqual({ seen: ['tea'] })
})

it.each<[string, () => unknown]>([
  [
    'storage',
    () => {
      throw new TypeError('workAsyncStorage is undefined')
    },
  ],
  ['store', () => undefined],
  ['context', () => ({})],
  ['queue', () => ({ afterContext: { after() {} } })],
  ['`onIdle`', () => ({ afterContext: { after() {}, callbackQueue: [] } })],
  ['`after`', () => ({ afterContext: { callbackQueue: tasks.callbackQueue } })],
])(
  'without the private %s of Next.js, a request is saved, save() works in after(), and the process warns',
  async (_, changedStore) => {
    const warn = vi.spyOn(lateSaves, 'warnNoSaveInAfter').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    const { sessions } = await regionOfTest()
    cookies = []
    tasks = new Tasks()
    getStore = changedStore
    const data = await session({ sessions, ...CONTRACT_OPTIONS }).getSession()
    await Object.assign(data, { cart: 'tea' }).save()
    const { id } = data
    data.theme = 'dark'
    tasks.after(async () => {
      await until(async () => (await sessions.get(id))!.data.theme === 'dark', 'the save after the response')
      await Object.assign(data, { seen: true }).save()
    })
    await tasks.run()
    expect((await sessions.get(id))!.data).toEqual({ cart: 'tea', theme: 'dark', seen: true })
    expect(warn).toHaveBeenCalled()
  },
)
