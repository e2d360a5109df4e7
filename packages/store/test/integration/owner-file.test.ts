/** The file that names the owner of a directory. */
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { lockDirectory } from '@sojourn/store'
import { expect, it, onTestFinished } from 'vitest'

it("releasing a lock leaves another owner's file alone, even if it has the same inode number", async (test) => {
  const directory = mkdtempSync(join(tmpdir(), 'sojourn-owner-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const lock = lockDirectory(directory)
  onTestFinished(() => lock.release())
  lock.writeOwnerFile()
  const path = join(directory, 'owner.1')
  const { birthtimeMs, mtimeMs } = statSync(path)
  test.skip(birthtimeMs === 0, 'this file system has no times of creation')
  // The clock of a file system advances in ticks of a few milliseconds.
  do {
    rmSync(path)
    writeFileSync(path, '')
  } while (statSync(path).mtimeMs < mtimeMs + 20)
  writeFileSync(path, '{"pid":1}')
  await lock.release()
  expect(readFileSync(path, 'utf8')).toBe('{"pid":1}')
})
