/**
 * The types with which CLI commands are declared. A command is declared once, with its arguments, flags and an example.
 * The parser, the help and the shell completion are all derived from these declarations.
 */
import type { Output } from './terminal/output.js'

/** The values that shell completion suggests for a flag or argument. */
export interface Completions {
  readonly choices?: readonly string[]
  readonly files?: 'file' | 'directory'
}

/** A flag and the parser of its value. */
export interface Flag<T = unknown> extends Completions {
  readonly about: string
  /** The value's name in the help, such as `<duration>`. Without one, the flag is a switch. */
  readonly placeholder?: string
  /** The one-letter form, without its dash. */
  readonly short?: string
  /** The value if the flag is missing. */
  readonly default?: string
  readonly repeats?: true
  /** The heading of the help under which the flag is listed. */
  readonly group?: string
  /**
   * Parses the value: `true` if the flag has none, a list if it `repeats`, undefined if it is missing.
   * @param name the flag as typed, such as `--interval`
   * @throws INVALID_OPTION
   */
  read(text: string | true | readonly string[] | undefined, name: string): T
}

/** Flags by their names in code: `tokenFile` is `--token-file`. */
export interface Flags {
  readonly [name: string]: Flag
}

export interface Argument extends Completions {
  readonly name: string
  readonly isOptional?: true
  readonly about: string
}

/** The parsed arguments and flags of a running command, with its environment and streams. */
export interface Invocation<F extends Flags = Flags> {
  /** One for each declared argument, undefined if missing. */
  readonly args: readonly (string | undefined)[]
  readonly flags: { readonly [name in keyof F]: F[name] extends Flag<infer T> ? T : never }
  readonly env: NodeJS.ProcessEnv
  readonly input: AsyncIterable<Uint8Array> & { readonly isTTY?: boolean }
  readonly out: Output
}

interface EntrySummary {
  readonly name: string
  /** The first line of the help, without a full stop. */
  readonly about: string
}

export interface CliCommand extends EntrySummary {
  readonly arguments: readonly Argument[]
  readonly flags: Flags
  /** The flags that `--help` shows, if there are too many. The command must then have the switch `helpAll`. */
  readonly commonFlags?: readonly string[]
  /** A command line that can be pasted, and its effect. */
  readonly example: { readonly line: string; readonly does: string }
  /** The last lines of the help. */
  readonly helpFooter?: string
  /** True if the command is still running when `run` resolves, and ends the process itself. */
  readonly keepsRunning?: true
  run(invocation: Invocation): CommandResult
}

/** A code of `exit-codes.ts`. A command that can only succeed or throw returns none. */
export type CommandResult = Promise<number> | Promise<void>

/** Commands with a common first word, such as `sojourn region add`. */
export interface CommandGroup extends EntrySummary {
  readonly commands: readonly CliCommand[]
}

export type CommandEntry = CliCommand | CommandGroup

export const isGroup = (entry: CommandEntry): entry is CommandGroup => 'commands' in entry

/** Declares a command. The types of `invocation.flags` are inferred from the declared flags. */
export const command = <const F extends Flags>(
  declaration: Omit<CliCommand, 'flags' | 'arguments' | 'run'> & {
    readonly arguments?: readonly Argument[]
    readonly flags: F
    run(invocation: Invocation<F>): CommandResult
  },
): CliCommand => ({ arguments: [], ...declaration, run: (invocation) => declaration.run(invocation as Invocation<F>) })

/** Formats an argument for a usage line: `<id>`, or `[id]` if it is optional. */
export const argumentName = ({ name, isOptional }: Argument): string => (isOptional ? `[${name}]` : `<${name}>`)

/** Converts a flag's name in code to its form on the command line: `tokenFile` → `--token-file`. */
export const flagName = (name: string): string => `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`

/** Flattens groups, and returns every command with the words that invoke it, such as `['region', 'add']`. */
export const commandPaths = (
  entries: readonly CommandEntry[],
): { readonly path: readonly string[]; readonly command: CliCommand }[] =>
  entries.flatMap((entry) =>
    isGroup(entry)
      ? entry.commands.map((subcommand) => ({ path: [entry.name, subcommand.name], command: subcommand }))
      : [{ path: [entry.name], command: entry }],
  )
