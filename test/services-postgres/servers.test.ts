/** Servers that share a PostgreSQL database. */
import { it, onTestFinished } from 'vitest'
import { stopAndKill } from '../support/processes/stop-and-kill.js'
import { hasPostgres, PostgresServer } from '../support/services/postgres.js'

const isThere = await hasPostgres()

it.skipIf(!isThere)(
  '[PROC-2] three servers share a database: one is stopped, one is killed, and nobody is logged out',
  async () => {
    const postgres = await PostgresServer.start()
    onTestFinished(() => postgres[Symbol.asyncDispose]())
    await stopAndKill(16, [], { SOJOURN_LOCATION: postgres.url })
  },
)
