/** Real storages with little space: a directory, Redis and PostgreSQL. */
import { chmodSync, chownSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { hasPostgres, PostgresServer } from '../services/postgres.js'
import { hasService, startService } from '../services/services.js'
import { mountSmall } from './small-disk.js'

export const SMALL_BYTES = 48 * 2 ** 20

export interface SmallStorage extends AsyncDisposable {
  readonly location: string
}

/** Returns a function that starts each kind of storage, or undefined if this machine cannot. Call it once in a file. */
export const smallStorages = async () => {
  const disk = mountSmall(SMALL_BYTES)
  const directory = async (): Promise<SmallStorage> => {
    const location = mkdtempSync(join(disk!.directory, 'store-'))
    return { location, [Symbol.asyncDispose]: async () => rmSync(location, { recursive: true }) }
  }
  const redis = async (spaceBytes = SMALL_BYTES): Promise<SmallStorage> => {
    const server = await startService('redis', '--maxmemory', `${spaceBytes}`)
    return { location: server.url, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
  }
  /** Only the tables are on the small disk. PostgreSQL stops altogether if its write-ahead log has no space. */
  const postgres = async (spaceBytes = SMALL_BYTES): Promise<SmallStorage> => {
    const [server, tablespace] = [await PostgresServer.start(), await directory()]
    const { uid, gid } = statSync(await server.query('show data_directory'))
    chmodSync(disk!.directory, 0o711)
    chownSync(tablespace.location, uid, gid)
    writeFileSync(join(tablespace.location, 'other data'), Buffer.alloc(SMALL_BYTES - spaceBytes))
    await server.execute(
      `create tablespace small location '${tablespace.location}'`,
      'alter role current_user set default_tablespace = small',
    )
    const dispose = async () => {
      await server[Symbol.asyncDispose]()
      await tablespace[Symbol.asyncDispose]()
    }
    return { location: server.url, [Symbol.asyncDispose]: dispose }
  }
  return {
    directory: disk && directory,
    redis: (await hasService('redis')) ? redis : undefined,
    postgres: disk && (await hasPostgres()) ? postgres : undefined,
  }
}
