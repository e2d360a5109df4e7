/**
 * `sojourn completion` generates completion scripts for bash, zsh and fish from the table of commands. The scripts are
 * static, so pressing Tab never has to start Node.js. Below, a `path` is the words of a command: `['region', 'add']`.
 */
import {
  type Argument,
  type CliCommand,
  type CommandEntry,
  type Completions,
  commandPaths,
  type Flag,
  flagName,
  isGroup,
} from '../command.js'

export const SHELLS = ['bash', 'zsh', 'fish'] as const
export type Shell = (typeof SHELLS)[number]

/** A flag with its spellings, such as `-c` and `--config`. */
type NamedFlag = readonly [
  names: readonly string[],
  flag: Pick<Flag, 'about' | 'placeholder' | 'choices' | 'files' | 'repeats'>,
]

const HELP_FLAG: NamedFlag = [['-h', '--help'], { about: 'Show the help' }]

const flagsOf = ({ flags }: CliCommand): readonly NamedFlag[] => [
  ...Object.entries(flags).map(
    ([name, flag]): NamedFlag => [[...(flag.short === undefined ? [] : [`-${flag.short}`]), flagName(name)], flag],
  ),
  HELP_FLAG,
]

const groupsOf = (entries: readonly CommandEntry[]) => entries.filter(isGroup)

const firstClause = (about: string): string => about.split(/[.;:](?: |$)/)[0]!

/** Quotes a text for bash and zsh. */
const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`

const INDENT = '        '

/** Returns the bash statement that suggests words, files or nothing. */
const bashCompletions = ({ choices, files }: Completions): string => {
  if (choices !== undefined) return `words=${quote(choices.join(' '))}`
  if (files !== undefined) return `_sojourn_files ${files === 'directory' ? '-d' : '-f'}; return`
  return 'return'
}

/** Returns the first argument that has suggestions. They are offered wherever no flag or flag value is expected. */
const completableArgument = ({ arguments: args }: CliCommand): Argument | undefined =>
  args.find(({ choices, files }) => choices !== undefined || files !== undefined)

/** Returns the `case` branches for flag values. Flags with the same suggestions share one, to keep the script short. */
const bashFlagValueCases = (flags: readonly NamedFlag[]): string[] => {
  const namesByAction = new Map<string, string[]>()
  for (const [names, flag] of flags) {
    if (flag.placeholder === undefined) continue
    const isOptional = flag.placeholder.startsWith('[')
    const action = isOptional
      ? `if [[ $current == -* ]]; then words=$flags; else ${bashCompletions(flag)}; fi`
      : bashCompletions(flag)
    namesByAction.getOrInsert(action, []).push(...names)
  }
  return [...namesByAction].map(([action, names]) => `${INDENT}    ${names.join('|')}) ${action} ;;`)
}

const bashCommandCase = (path: readonly string[], command: CliCommand): string => {
  const flags = flagsOf(command)
  const argument = completableArgument(command)
  const defaultAction = `if [[ $current == -* ]]; then words=$flags; else ${argument === undefined ? 'return' : bashCompletions(argument)}; fi`
  return `${INDENT}${quote(path.join(' '))})
${INDENT}  flags=${quote(flags.map(([names]) => names.at(-1)!).join(' '))}
${INDENT}  case "$previous" in
${[...bashFlagValueCases(flags), `${INDENT}    *) ${defaultAction} ;;`].join('\n')}
${INDENT}  esac ;;`
}

const bash = (entries: readonly CommandEntry[]): string => {
  const groups = groupsOf(entries)
  const groupCases = groups.map(
    ({ name, commands }) =>
      `${INDENT}${quote(name)}) words=${quote(commands.map((subcommand) => subcommand.name).join(' '))} ;;`,
  )
  // The script must work in bash 3.2, which macOS ships.
  return `# bash completion for sojourn. Load it with: source <(sojourn completion bash)
_sojourn_files() {
  compopt -o filenames 2>/dev/null
  local IFS=$'\\n'
  COMPREPLY=($(compgen "$1" -- "$current"))
}

_sojourn() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]} path='' words='' flags=''
  COMPREPLY=()
  # bash takes --flag=value apart at the sign.
  if [[ $current == '=' ]]; then
    current=''
  elif [[ $previous == '=' ]]; then
    previous=\${COMP_WORDS[COMP_CWORD-2]}
  fi
  if (( COMP_CWORD > 1 )); then path=\${COMP_WORDS[1]}; fi
  case "$path" in
    ${groups.map(({ name }) => name).join('|') || "''"}) if (( COMP_CWORD > 2 )); then path+=" \${COMP_WORDS[2]}"; fi ;;
  esac
  case "$path" in
${INDENT}'') words=${quote(`${entries.map(({ name }) => name).join(' ')} --help --version`)} ;;
${groupCases.join('\n')}
${commandPaths(entries)
  .map(({ path, command }) => bashCommandCase(path, command))
  .join('\n')}
  esac
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}

complete -F _sojourn sojourn
`
}

/** Escapes the characters that are special to `_arguments` and `_describe`. */
const zshEscape = (text: string): string => text.replace(/[[\]\\:]/g, '\\$&').replaceAll('\n', ' ')

const zshCompletions = ({ choices, files }: Completions): string => {
  if (choices !== undefined) return `(${choices.join(' ')})`
  return files === undefined ? ' ' : files === 'directory' ? '_files -/' : '_files'
}

/** Returns the `_arguments` specs of a flag, such as `'(-c --config)--config=[A file of settings]:file:_files'`. */
const zshFlag = ([names, flag]: NamedFlag): string => {
  const isOptional = flag.placeholder?.startsWith('[') === true
  const message = zshEscape((flag.placeholder ?? '').replace(/[<>[\]]/g, ''))
  const valueSpec = flag.placeholder === undefined ? '' : `${isOptional ? '::' : ':'}${message}:${zshCompletions(flag)}`
  // `*` allows repeats. `(-c --config)` stops offering either spelling once one was used.
  const repetition = flag.repeats ? '*' : names.length === 1 ? '' : `(${names.join(' ')})`
  // A trailing `=` lets the value follow either after an equals sign or as the next word.
  const equalsSign = (name: string) => (flag.placeholder !== undefined && name.startsWith('--') ? '=' : '')
  return names
    .map((name) => quote(`${repetition}${name}${equalsSign(name)}[${zshEscape(firstClause(flag.about))}]${valueSpec}`))
    .join(' ')
}

const zshFunctionName = (path: readonly string[]): string => ['_sojourn', ...path].join('_')

const zshCommand = (path: readonly string[], command: CliCommand): string => {
  const args = command.arguments.map((argument) => quote(`:${zshEscape(argument.name)}:${zshCompletions(argument)}`))
  return `${zshFunctionName(path)}() {
  _arguments -s -S \\
    ${[...flagsOf(command).map(zshFlag), ...args].join(' \\\n    ')}
}`
}

/** Returns a function that completes the name of a subcommand, and then delegates to that subcommand's function. */
const zshSubcommands = (path: readonly string[], entries: readonly CommandEntry[]): string => {
  const descriptions = entries.map(({ name, about }) => quote(`${zshEscape(name)}:${zshEscape(about)}`))
  const cases = entries.map(({ name }) => `        ${name}) ${zshFunctionName([...path, name])} ;;`)
  const isRoot = path.length === 0
  return `${zshFunctionName(path)}() {
  local context state state_descr line
  typeset -A opt_args
  local -a commands=(
    ${descriptions.join('\n    ')}
  )
  _arguments -C ${isRoot ? "'(- *)'{-h,--help}'[Show the help]' '(- *)'{-V,--version}'[Show the version]' " : ''}'1: :->command' '*:: :->rest'
  case $state in
    command) _describe -t commands command commands ;;
    rest)
      case $words[1] in
${cases.join('\n')}
      esac ;;
  esac
}`
}

const zsh = (entries: readonly CommandEntry[]): string => `#compdef sojourn
# zsh completion for sojourn. Load it with: source <(sojourn completion zsh)
${[
  ...commandPaths(entries).map(({ path, command }) => zshCommand(path, command)),
  ...groupsOf(entries).map(({ name, commands }) => zshSubcommands([name], commands)),
  zshSubcommands([], entries),
].join('\n\n')}

# In a folder of $fpath this file is the function; sourced, it must be bound.
if [[ $funcstack[1] == _sojourn ]]; then _sojourn "$@"; else compdef _sojourn sojourn; fi
`

const fishQuote = (text: string): string => `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`

/** In fish, `-r` requires a value, `-f` suggests no files, `-x` is both, `-F` suggests files, and `-a` lists words. */
const fishCompletions = ({ choices, files }: Completions): string => {
  if (choices !== undefined) return `-x -a ${fishQuote(choices.join(' '))}`
  return files === undefined ? '-x' : files === 'directory' ? "-x -a '(__fish_complete_directories)'" : '-r -F'
}

const fishFlag = (condition: string, [names, flag]: NamedFlag): string => {
  const options = names.map((name) => (name.startsWith('--') ? `-l ${name.slice(2)}` : `-s ${name.slice(1)}`))
  const isOptional = flag.placeholder?.startsWith('[') === true
  const valueSpec =
    flag.placeholder === undefined
      ? ''
      : ` ${isOptional ? fishCompletions(flag).replace('-x', '-f') : fishCompletions(flag)}`
  return `complete -c sojourn -n ${condition} ${options.join(' ')}${valueSpec} -d ${fishQuote(firstClause(flag.about))}`
}

const fishSubcommands = (path: readonly string[], entries: readonly CommandEntry[]): string[] =>
  entries.map(
    ({ name, about }) =>
      `complete -c sojourn -n ${fishQuote(`__sojourn_at ${path.join(' ')}`.trim())} -a ${name} -d ${fishQuote(about)}`,
  )

const fishCommand = (path: readonly string[], command: CliCommand): string[] => {
  const condition = fishQuote(`__sojourn_below ${path.join(' ')}`)
  const argument = completableArgument(command)
  const lines = flagsOf(command).map((flag) => fishFlag(condition, flag))
  if (argument === undefined) return lines
  const suggestions = argument.choices ? `-a ${fishQuote(argument.choices.join(' '))}` : '-F'
  return [...lines, `complete -c sojourn -n ${condition} ${suggestions}`]
}

const fish = (
  entries: readonly CommandEntry[],
): string => `# fish completion for sojourn. Load it with: sojourn completion fish | source
function __sojourn_below --description 'Whether the words before the cursor begin with these'
    set -l words (commandline -opc)
    set -e words[1]
    set -l depth (count $argv)
    test (count $words) -ge $depth; and test "$words[1..$depth]" = "$argv"
end

function __sojourn_at --description 'Whether the words before the cursor are these'
    set -l words (commandline -opc)
    set -e words[1]
    test (count $words) -eq (count $argv); and test "$words" = "$argv"
end

complete -c sojourn -f
complete -c sojourn -n __sojourn_at -s h -l help -d 'Show the help'
complete -c sojourn -n __sojourn_at -s V -l version -d 'Show the version'
${[
  ...fishSubcommands([], entries),
  ...groupsOf(entries).flatMap(({ name, commands }) => fishSubcommands([name], commands)),
  ...commandPaths(entries).flatMap(({ path, command }) => fishCommand(path, command)),
].join('\n')}
`

const SCRIPTS: { readonly [shell in Shell]: (entries: readonly CommandEntry[]) => string } = { bash, zsh, fish }

export const completionScript = (shell: Shell, entries: readonly CommandEntry[]): string =>
  SCRIPTS[shell](entries).trimEnd()
