/** The instructions that the demo prints at its start. */
import type { DemoSettings } from './settings.js'

const pageOf = ({ regions }: DemoSettings): string => `http://localhost:${regions[0]!.appPort}/demo/`

export const invitation = (settings: DemoSettings): string => `Open ${pageOf(settings)} and try to lose a write.`

/** Follows the invitation when all regions are linked. */
export const guide = (settings: DemoSettings): string => {
  const shops = settings.regions.map(({ name, appPort }) => `${name} localhost:${appPort}`)
  return `Three shops run for curl: ${shops.join(', ')}.
Commands to try are in demo/README.md.
Ctrl-C stops all three, and keeps their sessions.`
}
