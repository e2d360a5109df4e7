/**
 * Ensures that a directory has one owner at a time, whatever path is used to reach it. There are three mechanisms:
 *
 * 1. A *kernel lock* keeps out other processes, even in other containers, and is released when its owner dies. Node.js
 *    cannot lock a file, so an empty LevelDB in the folder `owner` holds the lock. The LevelDB of the rows cannot hold
 *    it, because it is closed and reopened while the store runs.
 * 2. The *attempt file* keeps out other threads of the same process. If they tried the kernel lock, they would close
 *    LevelDB's lock file, and POSIX would release the owner's lock. So a thread keeps the attempt file open while it
 *    takes the lock, and gives up if its process already has the attempt file open.
 * 3. The *owner file*, `owner.<n>` with the highest number, names the owner, and is emptied on release. It keeps others
 *    out while that process has the lock file open, because a process that reads the file loses its kernel lock. An
 *    open lock file alone proves nothing, because child processes inherit it.
 *
 * A process number alone would not do, because it means nothing in another container. Nor would a lock that expires,
 * with which a paused owner would lose its store.
 */
import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { SojournError, tryOrUndefined } from '@sojourn/core/internal'
import { isLocked, loadLevel, unwrapOpenError } from '../engines/level-module.js'
import { makeFilesPrivate, makePrivateDirectory } from './private-directory.js'
import { fileError } from './small-files.js'

const OWNER_FILE = /^owner\.(\d{1,15})$/
const OWNER_FILE_PREFIX = 'owner.'

/** The content of the owner file. */
interface Owner {
  readonly pid: number
  readonly host: string
  /** True if the owner holds the kernel lock. Otherwise, the fields below show whether it is still alive. */
  readonly isSecured?: boolean
  /** The start time of the process from /proc, in ticks since the machine started, if available. */
  readonly started?: string | undefined
  /** The id of the machine's current boot. */
  readonly boot?: string | undefined
  /** The PID namespace, because each container has its own. */
  readonly pids?: string | undefined
  /** Device and inode of the directory, which differ in a clone. */
  readonly directory: string
}

interface OwnerFile {
  /** The number in the file name, or 0 if there has never been an owner. */
  readonly number: number
  /** Undefined if it is released or unreadable. */
  readonly owner?: (Owner & { readonly since: Date }) | undefined
}

/**
 * Locks a directory for this thread of this process. If necessary, creates the directory with owner-only access.
 * @throws STORE_LOCKED, which names the owner and since when; STORE_FAILED if the directory cannot be created or
 * written
 * @example
 * const lock = lockDirectory('/var/lib/sojourn/store')
 * try { await lock.takeKernelLock(); …; lock.writeOwnerFile() } finally { await lock.release() }
 */
export const lockDirectory = (path: string): DirectoryLock => {
  try {
    makePrivateDirectory(join(path, 'owner'))
    return new DirectoryLock(realpathSync(path))
  } catch (cause) {
    throw fileError(`${path} cannot be locked`, cause)
  }
}

export class DirectoryLock {
  /** The directory's real path. Use only this one to open it. */
  readonly directory: string
  /** Closed once the owner file is written: when a thread ends, Bun closes LevelDB's files, but not this one. */
  #attemptDescriptor: number | undefined
  #level: { close(): Promise<void> } | undefined
  #ownerFile: { readonly path: string; readonly text: string; readonly inode: string | undefined } | undefined

  constructor(directory: string) {
    this.directory = directory
    const attemptPath = join(directory, 'owner', 'attempt')
    this.#attemptDescriptor = openSync(attemptPath, 'a', 0o600)
    // The order matters: a competing thread writes the owner file before it closes the attempt file.
    if (!isOpenIn('self', attemptPath, this.#attemptDescriptor) && !isHeld(directory, latestOwnerFile(directory)))
      return
    this.#endAttempt()
    throw lockedError(directory)
  }

  #endAttempt(): void {
    if (this.#attemptDescriptor !== undefined) closeSync(this.#attemptDescriptor)
    this.#attemptDescriptor = undefined
  }

  /**
   * Takes the kernel lock. Until then, only the owner file keeps out other processes, and only in the same container.
   * @throws STORE_LOCKED, STORE_FAILED
   */
  async takeKernelLock(): Promise<void> {
    const folder = join(this.directory, 'owner')
    const open = async () => {
      const level = new (await loadLevel())(folder)
      await level.open()
      return level
    }
    try {
      this.#level = await open().catch((error: unknown) => {
        if (isLocked(error)) throw error
        // The lock's LevelDB is damaged. Deleting CURRENT makes LevelDB create a new database.
        rmSync(join(folder, 'CURRENT'), { force: true })
        return open()
      })
      makeFilesPrivate(folder)
    } catch (cause) {
      throw isLocked(cause)
        ? lockedError(this.directory)
        : fileError(`${this.directory} cannot be locked`, unwrapOpenError(cause))
    }
  }

  /**
   * Writes the owner file. Call it after the storage engine has opened the directory, because the engine's own lock may
   * reveal an owner that has no kernel lock, and that this process cannot see.
   * @throws STORE_LOCKED, STORE_FAILED
   */
  writeOwnerFile(): void {
    const { directory } = this
    const latest = latestOwnerFile(directory)
    if (this.#level === undefined && isHeld(directory, latest)) throw lockedError(directory)
    const name = `${OWNER_FILE_PREFIX}${latest.number + 1}`
    const path = join(directory, name)
    const text = JSON.stringify({ ...describeThisProcess(directory), isSecured: this.#level !== undefined })
    try {
      writeFileSync(path, text, { flag: 'wx', mode: 0o600 })
      this.#ownerFile = { path, text, inode: inodeOf(path) }
      if (this.#level) this.#endAttempt()
      for (const fileName of readdirSync(directory))
        if (fileName.startsWith(OWNER_FILE_PREFIX) && fileName !== name)
          rmSync(join(directory, fileName), { force: true })
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === 'EEXIST') throw lockedError(directory)
      throw fileError(`${directory} cannot be locked`, cause)
    }
  }

  /** True if the owner file is still ours. In a recreated directory, another owner's file can have the same name. */
  get #hasOwnerFile(): boolean {
    const ownerFile = this.#ownerFile
    if (ownerFile === undefined) return false
    // Fall back on the text, because some file systems renumber inodes.
    return (
      inodeOf(ownerFile.path) === ownerFile.inode ||
      tryOrUndefined(() => readFileSync(ownerFile.path, 'utf8')) === ownerFile.text
    )
  }

  /** True if another owner has taken the directory, for example on a network disk that lost its locks. */
  get isTakenOver(): boolean {
    const { directory } = this
    if (this.#ownerFile === undefined || this.#hasOwnerFile || !existsSync(directory)) return false
    return latestOwnerFile(directory).number > 0
  }

  /** Releases the lock. It never rejects. */
  async release(): Promise<void> {
    // Truncate the file instead of replacing it, which also works on a full disk.
    if (this.#hasOwnerFile) tryOrUndefined(() => truncateSync(this.#ownerFile!.path))
    this.#ownerFile = undefined
    this.#endAttempt()
    await this.#level?.close().catch(() => {})
  }
}

/** Includes the time of creation, because a new file often gets the inode number of one that was just deleted. */
const inodeOf = (path: string): string | undefined => {
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false })
  return stats && `${stats.ino} ${stats.birthtimeNs}`
}

/** Returns true if a process has the file open. Always false on Windows, and for other processes without /proc. */
const isOpenIn = (pid: number | 'self', path: string, ownDescriptor?: number): boolean => {
  const file = statSync(path, { bigint: true, throwIfNoEntry: false })
  if (file === undefined) return false
  const folder = pid === 'self' ? '/dev/fd' : `/proc/${pid}/fd`
  const statOf = (descriptor: number) =>
    pid === 'self' ? fstatSync(descriptor, { bigint: true }) : statSync(`${folder}/${descriptor}`, { bigint: true })
  return (tryOrUndefined(() => readdirSync(folder)) ?? []).map(Number).some((descriptor) => {
    const openFile = descriptor === ownDescriptor ? undefined : tryOrUndefined(() => statOf(descriptor))
    return openFile?.ino === file.ino && openFile.dev === file.dev
  })
}

const latestOwnerFile = (directory: string): OwnerFile => {
  const number = Math.max(0, ...readdirSync(directory).map((name) => Number(OWNER_FILE.exec(name)?.[1] ?? 0)))
  const path = join(directory, `${OWNER_FILE_PREFIX}${number}`)
  const owner = tryOrUndefined(() => ({ ...JSON.parse(readFileSync(path, 'utf8')), since: statSync(path).mtime }))
  return { number, owner: Number.isSafeInteger(owner?.pid) ? owner : undefined }
}

const SHARING_ADVICE =
  'To share its sessions between processes, open it with `openRegion` in each of them, or run `sojourn serve` and connect to it. Processes with separate directories do not share their users.'
const ONE_MACHINE_ADVICE =
  'A directory serves one machine. For several machines, give a database as `location`, or run `sojourn serve` and connect to it. Containers on one machine can share the directory, if each opens it with `openRegion`.'

const lockedError = (directory: string): SojournError => {
  const { owner } = latestOwnerFile(directory)
  const isOtherHost = owner !== undefined && owner.host !== hostname()
  const isThisProcess = !isOtherHost && owner?.pid === process.pid
  const ownerName = isThisProcess
    ? `this process (${process.pid})`
    : `process ${owner?.pid} on ${JSON.stringify(owner?.host)}`
  const since = owner ? `: ${ownerName} has had it since ${owner.since.toISOString()}` : ''
  return new SojournError(
    'STORE_LOCKED',
    `${directory} is open already${since}. ${isOtherHost ? ONE_MACHINE_ADVICE : SHARING_ADVICE}`,
  )
}

/** Returns true if the named owner certainly still has the directory, whether or not it holds the kernel lock. */
const isHeld = (directory: string, { owner }: OwnerFile): boolean => {
  if (owner === undefined) return false
  const lockPath = join(directory, 'owner', 'LOCK')
  if (owner.pid === process.pid) return isOpenIn('self', lockPath)
  // A thread that ends leaves its process alive, but closes the lock file. An owner that is not secured has none yet.
  return isAlive(owner, describeThisProcess(directory)) && (!owner.isSecured || isOpenIn(owner.pid, lockPath))
}

/** Returns true only if the owner is certainly another process that is still running. */
const isAlive = (owner: Owner, self: Owner): boolean => {
  if (owner.directory !== self.directory || owner.boot !== self.boot || owner.pids !== self.pids) return false
  return owner.pid !== self.pid && owner.started !== undefined && owner.started === startTimeOf(owner.pid)
}

const describeThisProcess = (directory: string): Owner => {
  const { dev, ino } = statSync(directory, { bigint: true })
  return {
    pid: process.pid,
    started: startTimeOf('self'),
    host: hostname(),
    boot: tryOrUndefined(() => readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()),
    pids: tryOrUndefined(() => readlinkSync('/proc/self/ns/pid')),
    directory: `${dev}:${ino}`,
  }
}

/**
 * Returns the start time of a process, which tells it from a later one with the same pid: field 22 of /proc/<pid>/stat.
 * Returns undefined if the process has ended (state Z or X), or without /proc.
 */
const startTimeOf = (pid: number | 'self'): string | undefined => {
  const stat = tryOrUndefined(() => readFileSync(`/proc/${pid}/stat`, 'utf8'))
  // Field 2, the program's name in parentheses, may contain spaces. So split after it: `fields` begins at field 4.
  const [state, ...fields] = stat?.slice(stat.lastIndexOf(')') + 2).split(' ') ?? []
  return state === undefined || state === 'Z' || state === 'X' ? undefined : fields[18]
}
