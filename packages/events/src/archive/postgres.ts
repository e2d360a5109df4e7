/** Stores the archive in PostgreSQL. docs/operations/events.md describes its entries. */
import type { Destination } from '../sinks/destination.js'
import { type ArchiveStore, DELETE_BATCH_SIZE, type ErasureRecord, entryOfRow } from './store.js'

const COLUMNS = 'id, subject, handle, type, reason, time, created_at, region, device, auth, data'

/** The advisory lock serializes processes that start together, because concurrent `if not exists` statements fail. */
const schemaSql = (table: string, erasures: string, prefix: string): string => `
  select pg_advisory_xact_lock(hashtext('sojourn archive'));
  create table if not exists ${table} (
    id text primary key, subject text, handle text not null, type text not null, reason text,
    time timestamptz not null, created_at timestamptz, region text not null, device text, auth jsonb, data jsonb);
  create index if not exists ${prefix}archive_subject on ${table} (subject, time) where subject is not null;
  create index if not exists ${prefix}archive_handle on ${table} (handle, time);
  create index if not exists ${prefix}archive_time on ${table} (time);
  create table if not exists ${erasures} (hash text primary key, time timestamptz not null)`

const CONDITIONS = [
  ['subject', 'subject ='],
  ['handle', 'handle ='],
  ['since', 'time >='],
  ['until', 'time <'],
] as const

export const postgresStore = async (url: string, destination: Destination): Promise<ArchiveStore> => {
  const { openPostgres } = await import('@sojourn/engines/postgres')
  const connection = destination.addResource(await openPostgres(url, destination.clock), (opened) => opened.close())
  const { prefix, query, execute } = connection
  const table = connection.table('archive')
  const erasures = connection.table('archive_erasures')
  const deleteBatch = async (condition: string, value: unknown): Promise<number> => {
    const selectIds = `select id from ${table} where ${condition} order by time limit ${DELETE_BATCH_SIZE}`
    return (await query(`delete from ${table} where id = any(array(${selectIds})) returning 1`, [value])).length
  }
  /**
   * Waits until a synchronous standby has a row that an earlier attempt inserted: the primary can show the row first.
   * Locking the row makes this transaction wait for the standby, but requires the update privilege.
   */
  const awaitStandby = async (id: string): Promise<void> => {
    const privileges = await query("select where has_table_privilege($1, 'update')", [table])
    if (privileges.length > 0) await query(`select from ${table} where id = $1 for key share`, [id])
  }
  return {
    async create() {
      // Skip the DDL if the tables exist, because the user may lack the right to run it.
      const missing = await query('select where to_regclass($1) is null', [erasures])
      if (missing.length > 0) await execute(schemaSql(table, erasures, prefix), [table, erasures])
    },
    check: () => execute(`select from ${table} limit 0`),
    async insert(entries) {
      const rows = JSON.stringify(entries.map((entry) => ({ ...entry, created_at: entry.createdAt })))
      // Insert in id order, because two regions that insert the same entries could otherwise deadlock.
      const source = `select ${COLUMNS} from jsonb_populate_recordset(null::${table}, $1) order by id`
      const inserted = await query(`insert into ${table} (${COLUMNS}) ${source} on conflict do nothing returning 1`, [
        rows,
      ])
      if (inserted.length === 0) await awaitStandby(entries[0]!.id)
    },
    async find(filter) {
      const conditions = CONDITIONS.filter(([name]) => filter[name] !== undefined)
      const where = ['true', ...conditions.map(([, condition], index) => `${condition} $${index + 2}`)].join(' and ')
      const columns = COLUMNS.replace('created_at', 'created_at as "createdAt"')
      const values = [filter.limit, ...conditions.map(([name]) => filter[name])]
      return (await query(`select ${columns} from ${table} where ${where} order by time desc limit $1`, values)).map(
        entryOfRow,
      )
    },
    async erase(subject) {
      for (let total = 0; ;) {
        const count = await deleteBatch('subject = $1', subject)
        if (count === 0) return total
        total += count
      }
    },
    async recordErasure({ hash, time }) {
      await query(`insert into ${erasures} values ($1, $2) on conflict (hash) do update set time = $2`, [hash, time])
    },
    findErasures: (hashes) => query<ErasureRecord>(`select hash, time from ${erasures} where hash = any($1)`, [hashes]),
    prune: async (before) => (await deleteBatch('time < $1', before)) === DELETE_BATCH_SIZE,
  }
}
