/** Commands beside an app on PostgreSQL. */
import { it } from 'vitest'
import { commandsAtDatabase } from '../support/services/commands-at-database.js'
import { hasPostgres, PostgresServer } from '../support/services/postgres.js'

it.skipIf(!(await hasPostgres()))('[CLI-11] commands take the address of a database, and its secret', async () => {
  await using postgres = await PostgresServer.start()
  await commandsAtDatabase(postgres.url)
})
