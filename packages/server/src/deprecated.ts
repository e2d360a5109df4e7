/** Keeps renamed metrics and response fields available under their former names, for dashboards and scripts. */
import type { NotifyResult } from '@sojourn/wire'

const FORMER_METRICS = {
  sojourn_corrupt_records_total: 'sojourn_rotten_total',
  sojourn_link_unacked_commits: 'sojourn_link_behind_commits',
}

/** Repeats some metrics under their former names. @param text in the Prometheus format */
export const withFormerMetrics = (text: string): string => {
  const formerLines = Object.entries(FORMER_METRICS).flatMap(([name, former]) =>
    text
      .split('\n')
      .filter((line) => new RegExp(`^(# \\w+ )?${name}[ {]`).test(line))
      .map((line) => line.replace(name, former).replace(/^(# HELP \w+) .*/, `$1 Deprecated: use ${name}`)),
  )
  return `${text.trimEnd()}\n${formerLines.map((line) => `${line}\n`).join('')}`
}

/** Builds the deprecated field `told` of the `/members` response from its replacement, `notified`. */
export const toToldField = (notified: { readonly [region: string]: NotifyResult }) =>
  Object.fromEntries(
    Object.entries(notified).map(([region, notice]) => [region, notice === 'notified' ? 'told' : notice]),
  )
