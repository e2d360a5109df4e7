/** The app of the manual in several workers of node:cluster. */
import { describe, expect, it } from 'vitest'
import { startLoad, startWorkers, Visitor } from '#support/adapters/workers.js'
import { snippetsOfPage } from '#support/pages/snippets.js'
import { until } from '#support/until.js'

const app = snippetsOfPage('README.md').find(({ mark }) => mark === 'run: app')!.code

describe('[PROC-1] the app of the manual under node:cluster', () => {
  it("[KEEPER-1] the manual's app counts every view, whichever worker answers, and a keeper gets the store", async () => {
    await using workers = await startWorkers(app)
    const visitor = new Visitor()
    expect((await visitor.ask(workers.url)).body).toEqual({ views: 1 })
    const answers = await Promise.all(Array.from({ length: 40 }, () => visitor.ask(workers.url)))
    expect(new Set(answers.map(({ pid }) => pid))).toEqual(new Set(workers.pids))
    await until(() => ![undefined, ...workers.pids].includes(workers.owner()), 'a keeper to run the store')
    expect((await visitor.ask(workers.url)).body).toEqual({ views: 42 })
    expect([visitor.sessions, workers.output()]).toEqual([1, ''])
  })
})

describe('[PROC-2] a killed owner', () => {
  it('when the worker or keeper that runs the store is killed under load, no request to the others fails and nobody is logged out', async () => {
    await using workers = await startWorkers(app, { env: KILLABLE })
    const { visitors, answers, stop } = startLoad(workers.url, 6)
    for (let round = 0; round < 3; round++) {
      const before = answers.length
      await until(() => answers.length > before + 50, 'the load')
      const owner = await until(workers.owner, 'an owner')
      const killedAt = performance.now()
      process.kill(owner, 'SIGKILL')
      await until(() => answers.some(({ pid, sentAt }) => pid !== owner && sentAt > killedAt), 'the next owner')
      await until(() => workers.pids.size === 4 && !workers.pids.has(owner), 'four workers')
    }
    await stop()
    expect(answers.filter(({ status }) => status !== 200)).toEqual([])
    for (const visitor of visitors) {
      const before = visitor.views
      const { body } = await visitor.ask(workers.url)
      expect(body.views).toBeGreaterThan(before)
      expect(visitor.sessions).toBe(1)
    }
  })
})

/**
 * With this policy the kernel distributes connections and resets those of a killed worker. The primary would leave some
 * open forever.
 */
const KILLABLE = { NODE_CLUSTER_SCHED_POLICY: 'none' }
