/** Runs external programs for tests, and captures their output. */
import { execFile } from 'node:child_process'

export interface Ran {
  /** 127 if the program does not exist. */
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export interface RunOptions {
  readonly cwd?: string
  readonly env?: NodeJS.ProcessEnv
  readonly input?: string
}

const MAX_BYTES = 64 * 1024 * 1024

/**
 * The environment without the tester's own settings, such as SOJOURN_BUILD_NETWORK, which must not affect the tests.
 */
const environment = (): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('SOJOURN_')))

/** Runs a program until it exits. */
export const run = (program: string, args: readonly string[], { cwd, env, input }: RunOptions = {}): Promise<Ran> =>
  new Promise((resolve) => {
    const child = execFile(
      program,
      args,
      { cwd, env: { ...environment(), ...env }, maxBuffer: MAX_BYTES },
      (error, stdout, stderr) => {
        const { code } = (error ?? {}) as { code?: number | string }
        resolve({ code: error === null ? 0 : typeof code === 'number' ? code : 127, stdout, stderr })
      },
    )
    child.stdin?.on('error', () => {})
    child.stdin?.end(input)
  })

/** The output of a program that must succeed. */
export const output = async (program: string, args: readonly string[], options?: RunOptions): Promise<string> => {
  const { code, stdout, stderr } = await run(program, args, options)
  if (code !== 0) throw new Error(`${program} ${args.join(' ')}: ${code}\n${stderr}${stdout}`)
  return stdout.trim()
}

/** True if a program is installed. Otherwise, reports that the tests which need it are skipped. */
export const has = async (program: string, args: readonly string[], without: string): Promise<boolean> => {
  const { code, stderr } = await run(program, args)
  if (code === 0) return true
  const why = code === 127 ? `${program} is not on the PATH` : `${program} says: ${stderr.trim().split('\n')[0]}`
  process.stderr.write(`SKIPPED: ${without}, because ${why}\n`)
  return false
}
