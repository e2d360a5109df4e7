/** The instructions that the demo prints at its start. */
import type { DemoSettings } from './settings.js'

export const invitation = ({ regions }: DemoSettings): string => {
  const origin = `http://localhost:${regions[0]!.appPort}`
  return `Open ${origin}/demo/ and try to lose a write.
The manual is at ${origin}/manual/`
}

/** Follows the invitation when all regions are linked. */
export const guide = (settings: DemoSettings): string => {
  const shops = settings.regions.map(({ name, appPort }) => `${name} localhost:${appPort}`)
  return `Three shops run for curl: ${shops.join(', ')}.
Commands to try are in demo/README.md.
Ctrl-C stops all three, and keeps their sessions.`
}
