/**
 * Resolves the path at which a process listens for other processes on its machine. On every system, that path is a file
 * in a private directory. On Unix, the file is the socket itself.
 *
 * Windows has named pipes instead. Every user can see them, and can take over the name of one that has closed. So the
 * file holds the name of a random pipe, and a password for each side of a connection.
 */
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { SojournError, systemRandom } from '@sojourn/core/internal'

/** Systems limit the path of a Unix socket: macOS to 103 bytes, Linux to 107. */
const MAX_PATH_BYTES = 103
const PIPE_FILE_CONTENT = /^(\w{32}) (\w{32}) (\w{32})$/

/** The passwords of both sides. The dialer sends its own first, and the listener answers only if that matches. */
export interface Passwords {
  readonly own: string
  readonly other: string
}

interface LocalAddress {
  /** The path to pass to the operating system. */
  readonly path: string
  readonly passwords?: Passwords
  /** Removes the temporary link. Call it only once the system has used the path, which Deno does asynchronously. */
  readonly removeLink?: () => void
}

const pipePath = (name: string): string => `\\\\.\\pipe\\sojourn-${name}`
const randomHex = (): string => systemRandom.bytes(16).toHex()

/** Returns the address to listen on. On Windows, it writes the file. @throws the file's error, STORE_FAILED */
export const addressToListen = (path: string): LocalAddress => {
  if (process.platform !== 'win32') return shortenPath(path)
  const name = randomHex()
  const own = randomHex()
  const other = randomHex()
  writeFileSync(path, `${name} ${own} ${other}`)
  return { path: pipePath(name), passwords: { own, other } }
}

/** Returns the address to dial. On Windows, it reads the file. @throws the file's error, STORE_FAILED */
export const addressToDial = (path: string): LocalAddress => {
  if (process.platform !== 'win32') return shortenPath(path)
  const [, name, other, own] = PIPE_FILE_CONTENT.exec(readFileSync(path, 'utf8')) ?? []
  if (name && own && other) return { path: pipePath(name), passwords: { own, other } }
  throw Object.assign(new Error(`${path} names no pipe`), { code: 'ENOTSOCK' })
}

/** Replaces a path that is too long for a socket with one through a temporary symlink to its directory. */
const shortenPath = (path: string): LocalAddress => {
  const bytes = Buffer.byteLength(path)
  if (bytes <= MAX_PATH_BYTES) return { path }
  let linkDirectory: string | undefined
  const removeLink = () => {
    if (linkDirectory) rmSync(linkDirectory, { recursive: true, force: true })
    linkDirectory = undefined
  }
  try {
    linkDirectory = mkdtempSync(join(tmpdir(), 'sj-'))
    const shortPath = join(linkDirectory, 'd', basename(path))
    if (Buffer.byteLength(shortPath) > MAX_PATH_BYTES)
      throw new SojournError('STORE_FAILED', 'its path is too long, too')
    symlinkSync(dirname(path), dirname(shortPath))
    return { path: shortPath, removeLink }
  } catch (cause) {
    removeLink()
    throw new SojournError(
      'STORE_FAILED',
      `${path} is too long for a socket (${bytes} bytes, at most ${MAX_PATH_BYTES}), and no link to it can be made in ${tmpdir()} (${(cause as Error).message}). Shorten \`location\`, or set TMPDIR to a short path that this process may write`,
      { cause },
    )
  }
}
