/** Declares commands once; parsing, help and completion follow from the declarations. */
import type { Output } from '../terminal/output.js'

/** Suggestions of the shell for a value. */
export interface Offer {
  readonly choices?: readonly string[]
  readonly files?: 'file' | 'directory'
}

/** A flag and the parser of its value. */
export interface Flag<T = unknown> extends Offer {
  readonly about: string
  /** The placeholder in the help, such as `<duration>`. Without one, the flag is a switch. */
  readonly value?: string
  /** One letter. */
  readonly short?: string
  /** The value if the flag is missing. */
  readonly default?: string
  /** The flag may be repeated. */
  readonly repeats?: true
  /** The heading of the help under which the flag is listed. */
  readonly group?: string
  /** @param name the flag as typed, such as `--interval`. @throws INVALID_OPTION */
  read(text: string | true | readonly string[] | undefined, name: string): T
}

/** Flags by their names in code: `tokenFile` is `--token-file`. */
export interface Flags {
  readonly [name: string]: Flag
}

export interface Argument extends Offer {
  readonly name: string
  readonly isOptional?: true
  readonly about: string
}

/** The arguments of a running command. */
export interface Invocation<F extends Flags = Flags> {
  /** One for each declared argument, undefined if missing. */
  readonly args: readonly (string | undefined)[]
  readonly flags: { readonly [name in keyof F]: F[name] extends Flag<infer T> ? T : never }
  readonly env: NodeJS.ProcessEnv
  readonly input: AsyncIterable<Uint8Array>
  readonly out: Output
}

/** Names and help texts. */
interface Words {
  readonly name: string
  /** The first line of the help, without a full stop. */
  readonly about: string
}

export interface CliCommand extends Words {
  readonly arguments: readonly Argument[]
  readonly flags: Flags
  /** A command line that can be pasted, and its effect. */
  readonly example: { readonly line: string; readonly does: string }
  /** The last lines of the help. */
  readonly more?: string
  /** @returns a code of `exit-codes.ts`, or undefined if the command ends the process itself */
  run(call: Invocation): Promise<number | undefined>
}

/** Commands with a common first word, such as `sojourn region add`. */
export interface Group extends Words {
  readonly commands: readonly CliCommand[]
}

export type CommandEntry = CliCommand | Group

export const isGroup = (entry: CommandEntry): entry is Group => 'commands' in entry

/** Declares a command, with the types of its flags. */
export const command = <const F extends Flags>(
  declared: Omit<CliCommand, 'flags' | 'arguments' | 'run'> & {
    readonly arguments?: readonly Argument[]
    readonly flags: F
    run(call: Invocation<F>): Promise<number | undefined>
  },
): CliCommand => ({ arguments: [], ...declared, run: (call) => declared.run(call as Invocation<F>) })

/** The argument in a usage line: `<id>`, or `[id]` if it is optional. */
export const argumentName = ({ name, isOptional }: Argument): string => (isOptional ? `[${name}]` : `<${name}>`)

/** `tokenFile` → `--token-file` */
export const flagName = (name: string): string => `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`

/** Every command with its words, such as `['region', 'add']`. */
export const commandPaths = (
  entries: readonly CommandEntry[],
): { readonly path: readonly string[]; readonly command: CliCommand }[] =>
  entries.flatMap((entry) =>
    isGroup(entry)
      ? entry.commands.map((each) => ({ path: [entry.name, each.name], command: each }))
      : [{ path: [entry.name], command: entry }],
  )
