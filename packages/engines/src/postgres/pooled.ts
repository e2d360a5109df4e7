/**
 * Sends statements through a transaction pooler such as PgBouncer. The pooler shares its server connections with the
 * app, so each statement carries its own transaction-local settings and leaves no state behind.
 */
import { SerialQueue } from '@sojourn/core/internal'
import type { Client, Connection, QueryConfig, QueryResult } from 'pg'
import type { PostgresDriver } from './client.js'

export class PoolerClient {
  readonly #driver: PostgresDriver
  readonly #client: Client
  readonly #settingsSql: string
  readonly #statements = new SerialQueue()

  /** @param settingsSql a statement that returns no rows, and is run at the start of each transaction */
  constructor(driver: PostgresDriver, client: Client, settingsSql: string) {
    this.#driver = driver
    this.#client = client
    this.#settingsSql = settingsSql
  }

  /** Resolves when all statements sent so far have completed. */
  get idle(): Promise<unknown> {
    return this.#statements.idle()
  }

  /** Sends one statement at a time, because poolers can mix up the results of pipelined transactions. */
  query({ text, values }: QueryConfig): Promise<QueryResult> {
    const result = this.#statements.run(() =>
      values?.length ? this.#queryWithValues(text, values) : this.#client.query(`${this.#settingsSql}; ${text}`),
    )
    // Several statements in one text give an array of results. The caller's result is the last.
    return result.then((results) => [results].flat().at(-1)!)
  }

  /**
   * Sends the settings and the statement before a single Sync message, which makes them one transaction. Unlike BEGIN
   * and COMMIT, this takes one round trip, so a paused process never holds a lock.
   */
  #queryWithValues(text: string, values: unknown[]): Promise<QueryResult> {
    return new Promise((resolve, reject) => {
      const query = new this.#driver.Query({ text, values }, (error, result) =>
        error ? reject(error) : resolve(result as QueryResult),
      )
      const submit = query.submit.bind(query)
      const submitWithSettings = (connection: Connection) => {
        connection.stream.cork()
        try {
          connection.parse({ name: '', text: this.#settingsSql, types: [] }, true)
          connection.bind({}, true)
          connection.execute({}, true)
          return submit(connection)
        } finally {
          connection.stream.uncork()
        }
      }
      query.submit = submitWithSettings
      this.#client.query(query)
    })
  }
}
