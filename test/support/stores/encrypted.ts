/** Encrypted stores for tests, opened with a key ring, or read as their engine stores them. */
import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Storage, systemRandom } from '@sojourn/core/internal'
import { EncryptedEngine, type Encryption, levelEngine } from '@sojourn/store'
import { onTestFinished } from 'vitest'

export const ringOf = (...ids: readonly string[]) => ({
  keys: Object.fromEntries(ids.map((id) => [id, randomBytes(32)])),
  active: ids.at(-1)!,
})

export const emptyPlace = async (): Promise<string> => {
  const location = await mkdtemp(join(tmpdir(), 'sojourn-sealed-'))
  onTestFinished(() => rm(location, { recursive: true, force: true }))
  return location
}

interface Limits {
  readonly maxUses?: number
  readonly reservedUses?: number
}

export const sealedEngine = (encryption: Encryption | undefined, limits: Limits = {}): EncryptedEngine =>
  new EncryptedEngine(levelEngine, { encryption, random: systemRandom, ...limits })

/** Opens a location, uses it, and closes it again. */
export const within = async <T>(
  engine: { open(location: string): Promise<Storage> },
  location: string,
  use: (storage: Storage) => Promise<T>,
): Promise<T> => {
  const storage = await engine.open(location)
  try {
    return await use(storage)
  } finally {
    await storage.close()
  }
}

/** The data as the engine stores it, sealed or not. */
export const raw = <T>(location: string, use: (storage: Storage) => Promise<T>): Promise<T> =>
  within(levelEngine, location, use)

export const rowsOf = async ({ rows }: Storage): Promise<Map<string, Buffer>> => {
  const out = new Map<string, Buffer>()
  for await (const chunk of rows.scan())
    for (const [key, value] of chunk) out.set(Buffer.from(key).toString('latin1'), Buffer.from(value))
  return out
}

/** The bytes of each journal entry, in order; undefined for corrupt ones. */
export const entriesOf = async ({ journal }: Storage): Promise<(Buffer | undefined)[]> => {
  const out: (Buffer | undefined)[] = []
  for await (const chunk of journal.read(0)) for (const { bytes } of chunk) out.push(bytes && Buffer.from(bytes))
  return out
}

export const putAll = (storage: Storage, rows: Iterable<readonly [string, Uint8Array]>): Promise<void> =>
  storage.rows.write(
    [...rows].map(([key, value]) => ({ type: 'put' as const, key: Buffer.from(key, 'latin1'), value })),
    true,
  )

/** The files below a directory that contain some bytes. */
export const filesWith = async (directory: string, ...texts: readonly (string | Buffer)[]): Promise<string[]> => {
  const found: string[] = []
  for (const entry of await readdir(directory, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile()) continue
    const path = join(entry.parentPath, entry.name)
    // An open store may remove files meanwhile.
    const bytes = await readFile(path).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error
    })
    if (bytes && texts.some((text) => bytes.includes(text))) found.push(path)
  }
  return found
}
