/** Restoring a backup into PostgreSQL. */
import { it } from 'vitest'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { restoreInto } from '#support/services/restore-into.js'

it.skipIf(!(await hasPostgres()))(
  '[BACKUP-3] a backup restores into PostgreSQL, and no client is admitted until the peers have reported ended sessions',
  async () => {
    await using postgres = await PostgresServer.start()
    await restoreInto(postgres.url)
  },
)
