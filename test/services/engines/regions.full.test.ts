/** Regions and servers whose `location` is Redis, MongoDB or Ignite. */
import { describe, expect, it } from 'vitest'
import { stopAndKill } from '#support/processes/stop-and-kill.js'
import { commandsAtDatabase } from '#support/services/commands-at-database.js'
import { freshIn, oneShardOf, useServer } from '#support/services/engine-contract.js'
import { restoreInto } from '#support/services/restore-into.js'
import { hasService } from '#support/services/services.js'
// Internal module: selects the engine for a location.
import { databaseEngine } from '../../../packages/region/src/engines.js'

const SERVERS = [
  ['redis', await hasService('redis')],
  ['mongod', await hasService('mongod')],
  ['ignite', await hasService('ignite'), '1'],
] as const

for (const [service, isInstalled, ...settings] of SERVERS)
  describe.runIf(isInstalled)(service, () => {
    const server = useServer(service, ...settings)

    it('the engine stores journal entries and rows larger than 16 MB', async () => {
      const location = freshIn(server().url)
      const engine = oneShardOf((await databaseEngine(location))!)
      const [key, value] = [Buffer.of(1), Buffer.alloc(17_000_000, 'seven b')]
      const first = await engine.open(location)
      await first.journal.append(0, value)
      for (const each of [Buffer.alloc(2 ** 23), value])
        await first.rows.write([{ type: 'put', key, value: each }], true)
      await first.close()
      const { journal, rows, close } = await engine.open(location)
      const found = [await rows.get(key)]
      for await (const some of rows.scan()) found.push(...some.map((row) => row[1]))
      for await (const some of journal.read(0)) found.push(...some.map(({ bytes }) => bytes))
      await close()
      expect(found.map((bytes) => value.equals(bytes!))).toEqual([true, true, true])
    })

    it('[BACKUP-3] a backup restores into the engine, and no client is admitted until the peers have reported ended sessions', () =>
      restoreInto(freshIn(server().url)))

    it("the engine's URL works as the --location of CLI commands", () => commandsAtDatabase(freshIn(server().url)))

    it('[PROC-2] all users stay logged in while one of three servers on the engine stops and another is killed', () =>
      stopAndKill(4, ['--processes-host', '127.0.0.1', '--processes-timeout', '30s'], {
        SOJOURN_LOCATION: freshIn(server().url),
      }))
  })
