/** A region in PostgreSQL, as the engine sees it. */
import { type SharedStorage, systemClock, systemRandom } from '@sojourn/core/internal'
import { type PostgresOptions, postgresEngine } from '@sojourn/engines/postgres'

export const connect = (location: string, id = 'a', options: PostgresOptions = {}): Promise<SharedStorage> =>
  postgresEngine(options).connect(location, {
    region: 'eu',
    member: { id, address: 'ws://127.0.0.1:7400' },
    shards: 4,
    leaseMs: 600_000,
    clock: systemClock,
    random: systemRandom,
  })

/** Writes an entry to the first shard, and returns the number of entries. */
export const use = async (location: string): Promise<number> => {
  const region = await connect(location)
  const shard = (await region.open(0))!
  await shard.journal.append(shard.journal.head, Buffer.from('entry'))
  await shard.close()
  await region.close()
  return shard.journal.head
}
