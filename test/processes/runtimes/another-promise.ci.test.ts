/** Apps in which zone.js, as Angular's server rendering loads it, or Bluebird has replaced the global `Promise`. */
import { join } from 'node:path'
import { afterEach, describe, expect, it } from 'vitest'
import { output } from '#support/processes/program.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { hasRedis, startRedis } from '#support/services/redis.js'
import { ROOT } from '#support/sources.js'

afterEach(closeOpened)

const APP = join(ROOT, 'test/support/processes/another-promise.mjs')

const USUAL_RESULTS = {
  middleware: ['ada', 'a guest'],
  withStore: ['ada', 'a guest'],
  inFastify: ['ada', 'a guest'],
  calls: {
    update: 'dark',
    increment: 1,
    count: 20,
    endSubject: 1,
    updateOfEnded: 'SESSION_NOT_FOUND',
    wrongOption: 'INVALID_OPTION',
    keepsOrder: true,
    endAll: 19,
  },
  unhandled: [],
}

describe.each([
  ['zone.js', 'before'],
  ['zone.js', 'after'],
  ['bluebird', 'before'],
  ['bluebird', 'after'],
])('with %s, loaded %s Sojourn', (library, moment) => {
  const resultsIn = async (location: string) =>
    JSON.parse(await output(process.execPath, [APP, library, moment, location]))

  it('logins and calls have their usual results in a directory', async () => {
    expect(await resultsIn(await temporary())).toEqual(USUAL_RESULTS)
  })

  it.skipIf(!hasRedis)('logins and calls have their usual results in a database', async () => {
    await using redis = await startRedis()
    expect(await resultsIn(`redis://127.0.0.1:${redis.port}`)).toEqual(USUAL_RESULTS)
  })
})
