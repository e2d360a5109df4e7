/**
 * `sojourn config check` validates a server's settings without starting it. It prints either all errors, or the
 * effective value of each setting with its source. Secrets and passwords are never shown.
 */
import { isSojournError, messageOf, nearestName, type SojournError, withoutPassword } from '@sojourn/core/internal'
import {
  type Config,
  type ConfigInput,
  checkKeyFiles,
  LISTENERS,
  loadCertificates,
  loadConfig,
  redactDestination,
  reportMemory,
  SETTINGS,
  type Setting,
  unknownVariables,
  warnOfRiskySettings,
} from '@sojourn/server/parts'
import { EXIT } from '../exit-codes.js'
import { NON_SETTING_VARIABLES } from '../flags/settings-flags.js'
import type { Output } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'

/** A setting with the value that the server would use. */
interface EffectiveSetting {
  readonly path: string
  /** The value, or a placeholder if it is secret. */
  readonly value: unknown
  /** A file, variable, flag or `default`; undefined if the setting has no value. */
  readonly from: string | undefined
}

const valueAt = (settings: object, path: string): unknown =>
  path.split('.').reduce<unknown>((node, name) => (node as Record<string, unknown> | undefined)?.[name], settings)

/** Redacts the passwords in a value. An address may contain a proxy's password. */
const withoutPasswords = (value: unknown): unknown => {
  if (typeof value === 'string') return withoutPassword(value)
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, entry]) => [name, withoutPasswords(entry)]))
}

const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
] as const

/** Formats a duration as in the settings, such as `90s`. */
const durationText = (ms: number): string => {
  const [unit, unitMs] = UNITS.find(([, unitMs]) => ms >= unitMs && ms % unitMs === 0) ?? ['ms', 1]
  return ms === 0 ? '0' : `${ms / unitMs}${unit}`
}

const effectiveSetting = ({ settings, from }: Config, { path, secret, kind }: Setting): EffectiveSetting => {
  const value = valueAt(settings, path)
  if (value === undefined) return { path, value, from: undefined }
  const source = from.get(path) ?? 'default'
  if (path === 'events.sinks') return { path, value: settings.events.sinks.map(redactDestination), from: source }
  if (path === 'archive.to') return { path, value: redactDestination(value), from: source }
  if (secret || (path === 'movedFrom' && String(value).includes('://')))
    return { path, value: 'set, and not shown', from: source }
  return { path, value: kind === 'duration' ? durationText(value as number) : withoutPasswords(value), from: source }
}

const VARIABLES = SETTINGS.map((setting) => setting.env)

/** Warns about `SOJOURN_` variables that are not settings, and suggests the closest name. */
const unknownVariableWarnings = (env: NodeJS.ProcessEnv): string[] =>
  unknownVariables(env, NON_SETTING_VARIABLES).map((name) => {
    const closest = nearestName(name, VARIABLES)
    return `${name}: no setting has this variable${closest === undefined ? '' : `; did you mean ${closest}?`}`
  })

/** Collects the warnings that a server would log at startup. */
const startupWarnings = (config: Config): string[] => {
  const warnings: string[] = []
  const warn = (fields: object | string, message?: unknown): void => {
    warnings.push(typeof fields === 'string' ? fields : `${Object.values(fields).join()} ${message}`)
  }
  for (const report of [warnOfRiskySettings, reportMemory]) report(config, { info: () => {}, warn })
  return [...warnings, ...LISTENERS.flatMap((name) => loadCertificates(config.settings, name).warning ?? [])]
}

/** Returns the checks of the certificate and key files that the settings name. */
const fileChecksOf = (settings: Config['settings']): (() => unknown)[] => [
  ...LISTENERS.map((name) => () => loadCertificates(settings, name)),
  () => checkKeyFiles(settings),
]

/** Splits an error about settings into its problems, which have one line each. */
const splitProblems = (error: SojournError): string[] =>
  messageOf(error)
    .trim()
    .split('\n')
    .map((line) => line.trim())

const valueText = (value: unknown): string => {
  if (value === undefined) return '–'
  if (typeof value !== 'object' || value === null) return String(value)
  const items = Array.isArray(value) ? value : Object.entries(value).map(([name, entry]) => `${name}=${entry}`)
  return items.join(', ') || '–'
}

/**
 * Runs the check, and returns exit code 2 if there are errors. Unknown variables only cause a warning, because other
 * programs may use the prefix.
 * @param isGivenOnly true to omit the settings that have their default value
 */
export const checkConfig = (input: ConfigInput, isGivenOnly: boolean, out: Output): number => {
  const warnings = unknownVariableWarnings(input.env)
  let config: Config
  try {
    config = loadConfig({ ...input, checks: fileChecksOf })
  } catch (error) {
    if (!out.isJson || !isSojournError(error, 'INVALID_OPTION')) throw error
    out.json({ valid: false, faults: splitProblems(error), warnings })
    return EXIT.usage
  }
  warnings.push(...startupWarnings(config))
  const allSettings = SETTINGS.map((setting) => effectiveSetting(config, setting))
  const rows = allSettings.filter(({ path }) => !isGivenOnly || config.from.has(path))
  if (out.isJson) {
    const settings = Object.fromEntries(rows.map(({ path, value, from }) => [path, { value, from }]))
    out.json({ valid: true, settings, warnings })
  } else {
    const cells = rows.map(({ path, value, from }) => [path, valueText(value), from])
    out.text(formatTable(['SETTING', 'VALUE', 'FROM'], cells, out.paint))
    for (const warning of warnings) out.notice(out.paintNotice('yellow', `sojourn: ${warning}`))
  }
  return EXIT.ok
}
