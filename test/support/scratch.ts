/** A folder for files that all tests of a run share: `inject('scratch')`. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestProject } from 'vitest/node'

declare module 'vitest' {
  interface ProvidedContext {
    scratch: string
  }
}

export const setup = async (project: TestProject): Promise<() => Promise<void>> => {
  const scratch = await mkdtemp(join(tmpdir(), 'sojourn-run-'))
  // The programs that tests start load the same modules hundreds of times.
  process.env.NODE_COMPILE_CACHE ??= join(scratch, 'compiled')
  project.provide('scratch', scratch)
  return () => rm(scratch, { recursive: true, force: true, maxRetries: 5 })
}
