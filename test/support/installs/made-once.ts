/** Folders that take long to fill, and that all processes of a test run share. */
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

/** Holds what tests install, and keeps it between runs. */
export const INSTALLS = join(tmpdir(), 'sojourn-installs')

const POLL_MS = 100
/** Ten minutes. After that, an unrelated process probably has the id of a filler that was killed. */
const MAX_POLLS = 6_000

/** True if the file names a running process. It is empty for a moment after its creation. */
const isHeld = async (lock: string): Promise<boolean> => {
  try {
    const pid = await readFile(lock, 'utf8')
    return pid === '' || process.kill(Number(pid), 0)
  } catch {
    return false
  }
}

/** Takes the lock, or waits until its holder has finished, failed or died. */
const awaitTurn = async (lock: string): Promise<void> => {
  for (let polls = 0; polls < MAX_POLLS; polls++) {
    try {
      return await writeFile(lock, `${process.pid}`, { flag: 'wx' })
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
    }
    if (await isHeld(lock)) await sleep(POLL_MS)
    else await rm(lock, { force: true })
  }
}

/**
 * Fills a folder unless it exists, or waits for the process that is filling it. The lock only saves work: the folder
 * appears whole or not at all, even if two processes fill it.
 */
export const madeOnce = async (folder: string, fill: (place: string) => Promise<void>): Promise<string> => {
  if (existsSync(folder)) return folder
  await mkdir(dirname(folder), { recursive: true })
  const lock = `${folder}.lock`
  await awaitTurn(lock)
  const place = await mkdtemp(`${folder}-unfinished-`)
  try {
    if (existsSync(folder)) return folder
    await fill(place)
    await rename(place, folder)
  } catch (error) {
    if (!existsSync(folder)) throw error
  } finally {
    await rm(place, { recursive: true, force: true })
    await rm(lock, { force: true })
  }
  return folder
}
