/** Builds the commander parser and its help from the declared commands. No other file configures commander. */
import { mayBeSecret, VERSION } from '@sojourn/core/internal'
import { Option, Command as Parser } from 'commander'
import {
  argumentName,
  type CliCommand,
  type CommandEntry,
  type Flag,
  flagName,
  type Invocation,
  isGroup,
} from './command.js'
import { EXIT } from './exit-codes.js'
import { invalidFlagError } from './flags/flags.js'
import { outputFor, type ProcessOutput } from './terminal/output.js'

/** The environment variables and streams with which a command runs. */
export type CommandContext = Pick<Invocation, 'env' | 'input'> & { readonly out: ProcessOutput }

export interface ProgramOptions {
  readonly entries: readonly CommandEntry[]
  readonly context: CommandContext
  /** Called with the exit code when the command is done. */
  readonly onExitCode: (code: number) => void
}

const createOption = (name: string, { about, placeholder, short, default: fallback, group, repeats }: Flag): Option => {
  const names = [...(short === undefined ? [] : [`-${short}`]), flagName(name)].join(', ')
  const option = new Option(placeholder === undefined ? names : `${names} ${placeholder}`, about)
  if (fallback !== undefined) option.default(fallback, fallback)
  if (group !== undefined) option.helpGroup(group)
  if (repeats) option.argParser((value: string, earlierValues: readonly string[] = []) => [...earlierValues, value])
  return option
}

/** Validates the arguments and parses the flags, for the command's `run`. @throws INVALID_OPTION */
const parseInvocation = (
  { flags, arguments: declaredArguments }: CliCommand,
  args: Invocation['args'],
  rawFlags: Readonly<Record<string, never>>,
  context: CommandContext,
): Invocation => {
  for (const [index, { name, choices }] of declaredArguments.entries()) {
    const argument = args[index]
    if (argument !== undefined && choices !== undefined && !choices.includes(argument))
      throw invalidFlagError(name, argument, `one of ${choices.join(', ')}`)
  }
  const parsedFlags = Object.fromEntries(
    Object.entries(flags).map(([name, flag]) => [name, flag.read(rawFlags[name], flagName(name))]),
  )
  return { ...context, args, flags: parsedFlags, out: outputFor(context.out, parsedFlags) }
}

/**
 * Limits `--help` to the common flags, under one heading, and lets `--help-all` show all. The others are hidden only
 * just before the help is printed, because the parser never suggests a hidden flag for a misspelt one.
 */
const shortenHelp = (parser: Parser, commonFlags: readonly string[]): void => {
  parser.on('option:help-all', () => parser.help())
  parser.on('beforeHelp', () => {
    if (parser.opts().helpAll) return
    for (const option of parser.options) {
      option.hideHelp(!commonFlags.includes(option.attributeName()))
      if (option.helpGroupHeading) option.helpGroup('Common settings (--help-all shows the rest):')
    }
  })
}

const defineCommand = (parser: Parser, command: CliCommand, options: ProgramOptions): void => {
  for (const argument of command.arguments) parser.argument(argumentName(argument), argument.about)
  for (const [name, flag] of Object.entries(command.flags)) parser.addOption(createOption(name, flag))
  if (command.commonFlags) shortenHelp(parser, command.commonFlags)
  const { line, does } = command.example
  parser.addHelpText(
    'after',
    `\nExample:\n  ${line}\n      ${does}.${command.helpFooter === undefined ? '' : `\n${command.helpFooter}`}`,
  )
  parser.action(async (...actionArgs: unknown[]) => {
    const args = actionArgs.slice(0, command.arguments.length) as (string | undefined)[]
    const code = await command.run(parseInvocation(command, args, parser.opts(), options.context))
    if (!command.keepsRunning) options.onExitCode(code ?? EXIT.ok)
  })
}

/** The flags that people forget before a value, with the form of that value. The first match counts. */
const FORGOTTEN_FLAGS = [
  ['admin', /^https?:\/\/|^[\w.-]+:\d+$/],
  ['config', /\.(ya?ml|json)$/],
  ['archive', /^file:/],
  ['location', /[\\/]/],
  ['handle', /^[\da-f]{32}$/],
  ['subject', /./],
  ['location', /./],
] as const

/** Names the flag that a surplus argument probably needs. The argument is not repeated, because it may be a secret. */
const flagHint = (command: CliCommand, args: readonly string[]): string => {
  const surplus = args[command.arguments.length] ?? ''
  const [name] = FORGOTTEN_FLAGS.find(([flag, form]) => flag in command.flags && form.test(surplus)) ?? []
  return name === undefined ? '' : ` Did you mean ${flagName(name)} ${command.flags[name]!.placeholder}?`
}

/** Makes the parser throw on usage errors instead of exiting, and adds a line that points to the command's help. */
const reportUsageErrors = (parser: Parser, path: string, entry?: CommandEntry): void => {
  parser.exitOverride()
  parser.configureOutput({
    outputError: (text, write) => {
      const message = text
        .replace(/^error: /, '')
        .trim()
        // The parser quotes what it does not know, which may be a secret.
        .replace(/^(unknown option '--[\w-]+=|unknown option '-\w).+'/s, "$1…'")
        .replace(/^(too many arguments.*? but got \d+):.*/s, '$1.')
        .replace(/^unknown command '(.*)'/s, (all, word) => (mayBeSecret(word) ? 'unknown command' : all))
        .replace('\n(Did you mean ', '; did you mean ')
        .replace(/\?\)$/, '?')
      const hint =
        entry && !isGroup(entry) && message.startsWith('too many arguments') ? flagHint(entry, parser.args) : ''
      write(`sojourn: ${message}${hint}\n\`${path} --help\` shows the commands and flags.\n`)
    },
  })
}

const addEntries = (parent: Parser, entries: readonly CommandEntry[], path: string, options: ProgramOptions): void => {
  for (const entry of entries) {
    const entryPath = `${path} ${entry.name}`
    const parser = parent.command(entry.name).description(`${entry.about}.`)
    reportUsageErrors(parser, entryPath, entry)
    if (isGroup(entry)) addEntries(parser, entry.commands, entryPath, options)
    else defineCommand(parser, entry, options)
  }
}

const HELP_FOOTER = `
Exit codes:
  0    Success.
  1    Negative result: no such session or region, a check fails, regions differ or have not confirmed a logout, or sessions cannot be imported.
  2    Invalid settings or arguments.
  3    A store could not be opened, a file could not be written, or a backup is damaged or needs a key that was not given.
  4    The server cannot listen on an address.
  5    A region or another store could not be reached, refused the token, or answered with an error.
  7    The regions of \`sojourn dev\` stopped unexpectedly.
  70   Internal error (a bug in Sojourn).

Tokens are read from SOJOURN_TOKEN or --token-file, never from a flag. NO_COLOR and FORCE_COLOR control coloured output.
Run \`sojourn <command> --help\` for details on a command.
`

export const createProgram = (options: ProgramOptions): Parser => {
  const bold = (text: string) => options.context.out.paint('bold', text)
  const cyan = (text: string) => options.context.out.paint('cyan', text)
  // Subcommands inherit the help flag and the styles.
  const root = new Parser('sojourn')
    .description('An active-active, multi-region session store.')
    .version(VERSION, '-V, --version', 'Show the version')
    .helpCommand('help [command]', 'Show the help of a command')
    .helpOption('-h, --help', 'Show the help')
    .addHelpText('after', HELP_FOOTER)
    .configureHelp({ styleTitle: bold, styleCommandText: cyan, styleSubcommandText: cyan, styleOptionText: cyan })
  reportUsageErrors(root, 'sojourn')
  addEntries(root, options.entries, 'sojourn', options)
  return root
}
