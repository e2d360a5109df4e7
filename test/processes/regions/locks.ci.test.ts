/** The session lock across worker processes that are killed. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { until } from '#support/until.js'

const WORKER = fileURLToPath(new URL('../../support/adapters/lock-worker.mjs', import.meta.url))

const startWorker = async (location: string) => {
  const child = fork(WORKER, [location], { execArgv: [] })
  const exited = once(child, 'exit')
  const kill = async () => void (child.kill('SIGKILL') && (await exited))
  onTestFinished(kill)
  const [port] = await once(child, 'message')
  return { child, kill, url: `http://127.0.0.1:${port}` }
}

it.each(['holder', 'owner'] as const)(
  '[TURN-1] waiting requests get the session lock in order after kill -9 of the %s',
  async (victim) => {
    const location = await mkdtemp(join(tmpdir(), 'sojourn-locks-'))
    onTestFinished(() => rm(location, { recursive: true }))
    const owner = await startWorker(location)
    const [holder, other] = [await startWorker(location), await startWorker(location)]
    const browser = new Browser()
    await browser.json('GET', `${other.url}/add/a/1`)
    const held = browser.json('GET', `${holder.url}/add/b/2?held=1`).catch(() => undefined)
    await once(holder.child, 'message')
    const survivor = victim === 'holder' ? owner : holder
    const answers: Promise<unknown>[] = []
    for (const [worker, path] of [
      [other, 'c/4'],
      [survivor, 'd/8'],
      [other, 'e/16'],
    ] as const) {
      answers.push(browser.json('GET', `${worker.url}/add/${path}`))
      await until(async () => (await browser.json('GET', `${owner.url}/locks`)).waiting === answers.length, 'the queue')
    }
    await { holder, owner }[victim].kill()
    if (victim === 'owner') {
      const isRebuilt = async ({ url }: typeof other) => {
        const locks = await browser.json('GET', `${url}/locks`)
        return locks?.held === 1 && locks.waiting === 3
      }
      await until(async () => (await isRebuilt(holder)) || isRebuilt(other), 'the queue at the next owner')
      holder.child.send('go')
    }
    const [first, total] = victim === 'owner' ? ['a,b', 3] : ['a', 1]
    expect(await Promise.all(answers)).toEqual([
      { items: `${first},c`, total: total + 4 },
      { items: `${first},c,d`, total: total + 12 },
      { items: `${first},c,d,e`, total: total + 28 },
    ])
    await held
  },
)
