/** Generates a flag for each setting of the server, and turns parsed flags back into input for the config loader. */
import { type ConfigInput, SETTINGS, type Setting } from '@sojourn/server/parts'
import type { Flag, Flags } from '../command.js'
import { fileFlag } from './flags.js'

/** The variable that `sojourn dev` sets to make a server stop when its parent process ends. */
export const ENDS_WITH_PARENT = 'SOJOURN_ENDS_WITH_PARENT'

/** The IPC message with which `sojourn dev` cuts or restores a server's links. The server echoes it when done. */
export interface ParentMessage {
  readonly isCutOff: boolean
}

/** The `SOJOURN_` variables that are not settings, and must not be reported as misspelt. */
export const NON_SETTING_VARIABLES = ['SOJOURN_CONFIG', 'SOJOURN_TOKEN', 'SOJOURN_ADMIN_URL', ENDS_WITH_PARENT]

export const CONFIG_FLAG = {
  config: fileFlag({ about: 'A file of settings in YAML [SOJOURN_CONFIG]', short: 'c' }),
}

const helpOf = ({ about, allowed, env, default: fallback }: Setting): string =>
  `${about}. Give ${allowed}.${fallback === undefined ? '' : ` Default: ${fallback}.`} [${env}]`

const PLACEHOLDERS: { readonly [kind in Setting['kind']]: string } = {
  text: '<text>',
  integer: '<number>',
  boolean: '[true|false]',
  duration: '<duration>',
  level: '<level>',
  map: '<regions>',
  list: '<list>',
}

/** Suggests a setting's choices, by its type or from a rule text such as "one of a, b, c". Paths suggest files. */
const completionsOf = ({ kind, path, allowed, option }: Setting): Pick<Flag, 'choices' | 'files'> => {
  const words = kind === 'boolean' ? ['true', 'false'] : kind === 'level' ? option.words : undefined
  const choices = words ?? /^one of ([\w-]+(?:, [\w-]+)+)$/.exec(allowed)?.[1]?.split(', ')
  if (choices !== undefined) return { choices }
  return path.endsWith('File')
    ? { files: 'file' }
    : path === 'data' || path === 'movedFrom'
      ? { files: 'directory' }
      : {}
}

/** Converts a flag to its name in code: `--clients-tls-cert-file` → `clientsTlsCertFile`. */
const codeName = (flag: string): string => flag.slice(2).replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())

const settingsWithFlags = SETTINGS.filter(
  (setting): setting is Setting & { flag: string } => setting.flag !== undefined,
)

/** Concatenates the values of a repeated list flag. An empty value discards those before it. */
const joinLists = (lists: readonly string[]): string => lists.slice(lists.lastIndexOf('') + 1).join(',')

/** Creates the flag of a setting. Its value stays text, because the config loader validates all settings together. */
const flagOf = (setting: Setting): Flag<string | undefined> => {
  const group = setting.path.split('.').slice(0, -1).join('.')
  return {
    about: helpOf(setting),
    placeholder: PLACEHOLDERS[setting.kind],
    group: group === '' ? 'Settings:' : `Settings of ${group}:`,
    ...completionsOf(setting),
    ...((setting.kind === 'list' || setting.kind === 'map') && { repeats: true }),
    read: (flagValue) => (typeof flagValue === 'object' ? joinLists(flagValue) : flagValue?.toString()),
  }
}

/** The flags of all settings that are not secret, grouped in the help as in sojourn.yaml. */
export const SETTING_FLAGS: { readonly [name: string]: Flag<string | undefined> } = Object.fromEntries(
  settingsWithFlags.map((setting) => [codeName(setting.flag), flagOf(setting)]),
)

/** The help text for the secret settings, which have variables but no flags. */
export const SECRETS_HELP = SETTINGS.filter(({ secret }) => secret)
  .map((setting) => `  ${setting.env}\n      ${setting.about}. Give ${setting.allowed}.`)
  .join('\n')

/** Builds the input of the config loader from a command's parsed flags and its environment. */
export const configInput = (
  parsedFlags: { readonly [name in keyof Flags]: unknown },
  env: NodeJS.ProcessEnv,
): ConfigInput => ({
  file: (parsedFlags.config as string | undefined) ?? (env.SOJOURN_CONFIG || undefined),
  env,
  flags: new Map(
    settingsWithFlags.flatMap(({ flag, path }): [string, string][] => {
      const value = parsedFlags[codeName(flag)] as string | undefined
      return value === undefined ? [] : [[path, value]]
    }),
  ),
})
