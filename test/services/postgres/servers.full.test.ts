/** Servers that share a PostgreSQL database. */
import { it, onTestFinished } from 'vitest'
import { stopAndKill } from '#support/processes/stop-and-kill.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'

const isInstalled = await hasPostgres()

it.skipIf(!isInstalled)(
  '[PROC-2] all users stay logged in while one of three servers on one database stops and another is killed',
  async () => {
    const postgres = await PostgresServer.start()
    onTestFinished(() => postgres[Symbol.asyncDispose]())
    await stopAndKill(16, [], { SOJOURN_LOCATION: postgres.url })
  },
)
