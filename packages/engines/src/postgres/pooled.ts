/** Sends statements through a connection pooler, and leaves nothing behind in the server's connection. */
import type { Client, Connection, QueryConfig, QueryResult } from 'pg'
import type { PostgresDriver } from './client.js'

export class Pooled {
  readonly #driver: PostgresDriver
  readonly #client: Client
  readonly #settings: string
  #idle: Promise<unknown> = Promise.resolve()

  /** @param settings a statement without result rows, which begins each transaction */
  constructor(driver: PostgresDriver, client: Client, settings: string) {
    this.#driver = driver
    this.#client = client
    this.#settings = settings
  }

  /** Resolves when all statements are answered. */
  get idle(): Promise<unknown> {
    return this.#idle
  }

  /** One at a time, because poolers can mix up the answers of transactions that overlap. */
  query({ text, values }: QueryConfig): Promise<QueryResult> {
    const answered = this.#idle.then(() =>
      values?.length ? this.#withValues(text, values) : this.#client.query(`${this.#settings}; ${text}`),
    )
    this.#idle = answered.catch(() => {})
    return answered.then((results) => [results].flat().at(-1)!)
  }

  /**
   * Messages before one Sync form one transaction. Unlike with BEGIN and COMMIT, that takes a single round trip, and no
   * lock waits for a process that is paused.
   */
  #withValues(text: string, values: unknown[]): Promise<QueryResult> {
    return new Promise((resolve, reject) => {
      const query = new this.#driver.Query({ text, values }, (error, result) =>
        error ? reject(error) : resolve(result as QueryResult),
      )
      const submit = query.submit.bind(query)
      query.submit = (connection: Connection) => {
        connection.stream.cork()
        try {
          connection.parse({ name: '', text: this.#settings, types: [] }, true)
          connection.bind({}, true)
          connection.execute({}, true)
          return submit(connection)
        } finally {
          connection.stream.uncork()
        }
      }
      this.#client.query(query)
    })
  }
}
