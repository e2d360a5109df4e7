/** Restoring a backup into PostgreSQL. */
import { it } from 'vitest'
import { hasPostgres, PostgresServer } from '../support/services/postgres.js'
import { restoreInto } from '../support/services/restore-into.js'

it.skipIf(!(await hasPostgres()))(
  '[BACKUP-3] a backup is restored into PostgreSQL, and no client is let in before the peers have reported what ended',
  async () => {
    await using postgres = await PostgresServer.start()
    await restoreInto(postgres.url)
  },
)
