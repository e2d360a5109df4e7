/** The order in which test files start, and the record of their times. */
import { appendFileSync } from 'node:fs'
import { BaseSequencer, type Reporter, type TestSpecification } from 'vitest/node'

/**
 * The files that take longest, slowest first. `.ci/run` ends with the current ones. vitest would start files by their
 * size, so a short file with a long test would start last, and keep the run waiting.
 */
export const LONG_FILES = [
  'test/middleware/saves/pairs-beside-redis.ci.test.ts',
  'test/services/browser/double-clicks.ci.test.ts',
  'test/processes/pages/docs-snippets.ci.test.ts',
  'test/services/browser/console.ci.test.ts',
  'test/processes/servers/process.ci.test.ts',
  'test/services/browser/demo.ci.test.ts',
  'test/services/postgres/auto-scaling.ci.test.ts',
  'test/deployment/packages/packages.ci.test.ts',
  'test/services/browser/examples.ci.test.ts',
  'test/processes/frameworks/next.ci.test.ts',
  'packages/region/test/simulation/processes.ci.test.ts',
  'packages/replica/test/simulation/backlog.ci.test.ts',
  'test/processes/cli/piped-backup.ci.test.ts',
  'test/processes/crashes/faults.ci.test.ts',
  'test/processes/regions/directory-lock.ci.test.ts',
  'test/deployment/packages/types.ci.test.ts',
  'test/processes/pages/demo.ci.test.ts',
  'packages/store/test/integration/bodies.ci.test.ts',
  'test/processes/runtimes/platforms.ci.test.ts',
  'test/processes/regions/processes.ci.test.ts',
]

const rankOf = ({ moduleId }: TestSpecification): number => {
  const rank = LONG_FILES.findIndex((path) => moduleId.endsWith(`/${path}`))
  return rank < 0 ? LONG_FILES.length : rank
}

export class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return (await super.sort(files)).toSorted((a, b) => rankOf(a) - rankOf(b))
  }
}

/** Appends a line for each file. Unlike vitest's own report, it counts the file's loading, which may build an app. */
export const timesReporter = (tsvFile: string): Reporter => ({
  onTestModuleEnd(file) {
    const { setupDuration, collectDuration, duration } = file.diagnostic()
    const seconds = Math.round((setupDuration + collectDuration + duration) / 1_000)
    appendFileSync(tsvFile, `${file.relativeModuleId}\t${file.project.name}\t${seconds}\n`)
  },
})
