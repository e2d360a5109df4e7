/** Renders all settings as a Markdown table, which `sojourn settings` prints. */
import { SETTINGS, type Setting } from './catalogue.js'

const escapeCell = (text: string): string => text.replaceAll('|', '\\|')

const nameCell = ({ path, env, secret }: Setting): string =>
  secret ? `\`${env}\`, in the environment only` : `\`${path}\`<br>\`${env}\``

/**
 * Returns a Markdown table of all settings. It has no column for flags, which are the paths with dashes.
 * @example process.stdout.write(settingsTable())
 */
export const settingsTable = (): string =>
  [
    '| setting | default | |',
    '|---|---|---|',
    ...SETTINGS.map((setting) => {
      const fallback = setting.default === undefined ? '–' : `\`${setting.default}\``
      return `| ${nameCell(setting)} | ${fallback} | ${escapeCell(setting.about)}. ${escapeCell(`Give ${setting.allowed}.`)} |`
    }),
  ].join('\n')
