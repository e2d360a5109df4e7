/** Backups that have been piped through gzip. */
import { randomBytes } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { gunzip } from '../../src/backup/gzip.js'

const BACKUP_BYTES = 300_000

/** Returns the number of decompressed bytes. It reads more slowly than they arrive, as a restore does. */
const readSlowly = async (compressed: Uint8Array): Promise<number> => {
  const chunks = async function* () {
    yield compressed
  }
  let bytes = 0
  for await (const chunk of gunzip(chunks())) {
    bytes += chunk.length
    await setImmediate()
  }
  return bytes
}

test('a truncated gzip stream is reported as a damaged backup', async () => {
  const compressed = gzipSync(randomBytes(BACKUP_BYTES))
  expect(await readSlowly(compressed)).toBe(BACKUP_BYTES)
  await expect(readSlowly(compressed.subarray(0, -6))).rejects.toMatchObject({ code: 'STORE_CORRUPT' })
})
