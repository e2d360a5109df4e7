/** The archive of ended sessions, on real PostgreSQL and MongoDB servers. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { archiveSink } from '@sojourn/events'
import { openArchive } from 'sojourn/events'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { archiveCases, endOn } from '#support/services/archive-cases.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { hasService, type RunningService, startService } from '#support/services/services.js'
import { opened } from '#support/services/sinks.js'
import { ROOT } from '#support/sources.js'

let archives = 0

describe.skipIf(!(await hasPostgres()))('the archive in PostgreSQL', () => {
  let server: PostgresServer
  beforeAll(async () => {
    server = await PostgresServer.start()
  })
  afterAll(() => server[Symbol.asyncDispose]())

  archiveCases(async () => server.at({ search: `prefix=a${++archives}_` }))

  it('the PostgreSQL archive keeps confirmed entries through a crash, in the schema that its URL names', async () => {
    await server.execute('create schema "Audit log"')
    const to = server.at({ search: 'schema=Audit%20log' })
    const sink = await opened(archiveSink({ to }))
    await sink.send(Array.from({ length: 5_001 }, (_, at) => endOn(at, { subject: 'ada' })))
    await server.run('crash')
    await expect(sink.send([endOn(-1, { subject: 'ada' })])).rejects.toThrow('SINK_FAILED')
    await server.run('start')
    await (await opened(sink)).send([endOn(-1, { subject: 'ada' })])
    await server.execute('select from "Audit log".sojourn_archive limit 1')
    const archive = await openArchive(to)
    expect(await archive.forget('ada').finally(archive.close)).toBe(5_002)
  })

  it('[README-1] the PostgreSQL archive accepts the SQL queries shown in docs/operations/events.md', async () => {
    await opened(archiveSink({ to: server.url }))
    const page = readFileSync(join(ROOT, 'docs/operations/events.md'), 'utf8')
    const queries = [...page.matchAll(/```sql\n([^`]*)```/g)].map(([, sql]) => sql!)
    expect(queries).not.toEqual([])
    await server.execute(...queries)
  })
})

describe.skipIf(!(await hasService('mongod')))('the archive in MongoDB', () => {
  let server: RunningService
  beforeAll(async () => {
    server = await startService('mongod')
  })
  afterAll(() => server[Symbol.asyncDispose]())

  archiveCases(async () => server.url.replace(/(\/\/[^/?]*)[^?]*/, `$1/a${++archives}`))
})
