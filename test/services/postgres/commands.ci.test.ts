/** CLI commands that attach to a running app's region in PostgreSQL. */
import { it } from 'vitest'
import { commandsAtDatabase } from '#support/services/commands-at-database.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'

it.skipIf(!(await hasPostgres()))('CLI commands reach a region through its database URL and secret', async () => {
  await using postgres = await PostgresServer.start()
  await commandsAtDatabase(postgres.url)
})
