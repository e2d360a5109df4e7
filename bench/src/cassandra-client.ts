/** Sessions in Cassandra, through the driver that test/services/cassandra.sh installs outside the repository. */
import { createRequire } from 'node:module'
import { QUORUM_TIMEOUT_MS } from './plan.js'
import { IDLE_TIMEOUT_MS, shopperData } from './session-data.js'
import { decodeFields, encodeFields, type SessionTable } from './session-table.js'

export interface CassandraNode {
  /** The folder of the package `cassandra-driver`. */
  readonly driver: string
  readonly host: string
  readonly port: number
  readonly dataCenter: string
}

type Columns = Record<string, string | null>

/** The part of the driver's client that we use. */
export interface CassandraClient {
  execute(query: string, values?: unknown[], options?: object): Promise<{ rows: Columns[] }>
  shutdown(): Promise<void>
}

/** The codes of LOCAL_ONE, QUORUM and ALL in Cassandra's protocol, by the size of the quorum among three regions. */
export const CONSISTENCY: Readonly<Record<number, number>> = { 1: 10, 2: 4, 3: 5 }

/** The client calls only the node of its own data centre. */
export const cassandraClient = ({ driver, host, port, dataCenter }: CassandraNode): CassandraClient => {
  const { Client } = createRequire(import.meta.url)(driver)
  return new Client({
    contactPoints: [host],
    localDataCenter: dataCenter,
    protocolOptions: { port },
    socketOptions: { connectTimeout: QUORUM_TIMEOUT_MS, readTimeout: 2 * QUORUM_TIMEOUT_MS },
    isMetadataSyncEnabled: false,
  })
}

const quoted = (name: string): string => `"${name}"`
const FIELDS = Object.keys(shopperData(0)).map(quoted)

/** Random tokens hardly shrink, so compression would only slow reads down. */
const TABLE_OPTIONS = "compression = {'enabled': false} AND compaction = {'class': 'UnifiedCompactionStrategy'}"

/** Returns the statements that create both tables, with a replica in each data centre. */
export const schemaFor = (dataCenters: readonly string[]): string[] => {
  const replicas = dataCenters.map((name) => `'${name}': 1`)
  const columns = FIELDS.map((name) => `${name} text`)
  return [
    `CREATE KEYSPACE IF NOT EXISTS bench WITH replication = {'class': 'NetworkTopologyStrategy', ${replicas}}`,
    `CREATE TABLE IF NOT EXISTS bench.whole (id text PRIMARY KEY, json text) WITH ${TABLE_OPTIONS}`,
    `CREATE TABLE IF NOT EXISTS bench.by_field (id text PRIMARY KEY, ${columns}) WITH ${TABLE_OPTIONS}`,
  ]
}

/** A session is one column of JSON, or has a column for each field. */
export const cassandraTable = (node: CassandraNode, isByField: boolean): SessionTable => {
  const client = cassandraClient(node)
  const table = isByField ? 'bench.by_field' : 'bench.whole'
  const select = `SELECT ${isByField ? FIELDS : 'json'} FROM ${table} WHERE id = ?`
  const execute = (query: string, values: unknown[], regions: number) =>
    client.execute(query, values, { prepare: true, consistency: CONSISTENCY[regions] })
  return {
    isByField,
    async get(id, regions) {
      const [row] = (await execute(select, [id], regions)).rows
      if (row === undefined) return undefined
      return isByField ? decodeFields({ ...row }) : JSON.parse(row.json!)
    },
    put(id, fields, regions) {
      const columns = isByField ? encodeFields(fields) : { json: JSON.stringify(fields) }
      const assignments = Object.keys(columns).map((name) => `${quoted(name)} = ?`)
      const update = `UPDATE ${table} USING TTL ${IDLE_TIMEOUT_MS / 1_000} SET ${assignments} WHERE id = ?`
      return execute(update, [...Object.values(columns), id], regions)
    },
    delete: (id) => execute(`DELETE FROM ${table} WHERE id = ?`, [id], 1),
  }
}
