/** The input of `sojourn restore`, which reads a backup several times: a file, or a temporary copy of a pipe. */
import { createReadStream, statSync } from 'node:fs'
import { type FileHandle, open, unlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { systemRandom, tryOrUndefined } from '@sojourn/core/internal'
import type { Invocation } from '../command.js'
import { usageError } from '../flags/flags.js'
import { rethrowIoError } from '../terminal/counted.js'
import { gunzip, isGzip } from './gzip.js'

const CHUNK_BYTES = 64 * 1024

export interface BackupSource {
  readonly name: string
  readonly bytes: number
  /** Reads from the start, and undoes a compression by gzip. `onRead` gets the position in the file. */
  read(onRead?: (bytes: number) => void): AsyncIterable<Uint8Array>
  close(): Promise<void>
}

const chunkAt = async (file: FileHandle, position: number): Promise<Uint8Array> => {
  const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES, position)
  return buffer.subarray(0, bytesRead)
}

const chunksOf = async function* (file: FileHandle, onRead?: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  for (let position = 0; ;) {
    const chunk = await chunkAt(file, position)
    if (chunk.length === 0) return
    position += chunk.length
    onRead?.(position)
    yield chunk
  }
}

const sourceOf = async (name: string, file: FileHandle): Promise<BackupSource> => ({
  name,
  bytes: (await file.stat()).size,
  async *read(onRead) {
    const chunks = chunksOf(file, onRead)
    yield* isGzip(await chunkAt(file, 0)) ? gunzip(chunks) : chunks
  },
  close: () => file.close(),
})

/** Copies a pipe to a file that is already unlinked, so that even a killed command leaves no sessions behind. */
const spool = async (name: string, openPipe: () => AsyncIterable<Uint8Array>): Promise<BackupSource> => {
  const onError = rethrowIoError(`${name} cannot be copied to ${tmpdir()}. Set TMPDIR to a directory with room for it`)
  const path = join(tmpdir(), `sojourn-restore-${systemRandom.bytes(8).toHex()}`)
  const file = await open(path, 'wx+', 0o600).catch(onError)
  try {
    await unlink(path)
    await writeFile(file, openPipe())
    return await sourceOf(name, file)
  } catch (error) {
    await file.close()
    return onError(error as Error)
  }
}

/** Opens a file, a named pipe, or standard input for `-`. @throws INVALID_OPTION, STORE_FAILED */
export const openBackupSource = async (path: string, input: Invocation['input']): Promise<BackupSource> => {
  if (path === '-') {
    if (input.isTTY) throw usageError('file', 'standard input is a terminal. Pipe a backup into it, or give a file')
    return spool('standard input', () => input)
  }
  if (tryOrUndefined(() => statSync(path).isFIFO())) return spool(path, () => createReadStream(path))
  return sourceOf(path, await open(path).catch(rethrowIoError(`${path} cannot be read`)))
}
