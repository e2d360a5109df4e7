/**
 * The one warning about unsafe settings in production. Regions and cookies each report their findings when
 * they are created, and the process prints them together.
 */
import { node } from '../ports/platform.js'
import type { Timer } from '../ports/ports.js'
import { systemClock } from '../ports/system.js'
import { printWarning } from './warning.js'

/** How long to wait for more findings, so that those of all components that an app creates appear in one warning. */
const COLLECT_MS = 2_000

/** The value is true once the finding has been printed. Findings are constant texts, which bounds the map. */
const findings = new Map<string, boolean>()
let timer: Timer | undefined

export const isProduction = (): boolean => node?.env.NODE_ENV === 'production'

/** True for a host name or an address that always means this machine. */
export const isThisMachine = (host: string): boolean => /^(?:localhost|127\.[\d.]+|::1|\[::1\])$/.test(host)

/** True for a URL whose traffic leaves this machine unencrypted. */
export const isUnencryptedRemote = (url: string): boolean => {
  const { protocol, hostname } = new URL(url)
  return (protocol === 'ws:' || protocol === 'http:') && !isThisMachine(hostname)
}

/** @param finding names the risk and its remedy */
export const reportUnsafe = (finding: string): void => {
  if (findings.has(finding) || !isProduction()) return
  findings.set(finding, false)
  timer?.cancel()
  try {
    timer = systemClock.after(COLLECT_MS, printUnsafe)
  } catch {
    // Cloudflare Workers refuse timers outside a request.
    printUnsafe()
  }
}

/** Prints the findings that have not been printed yet, if there are any. */
export const printUnsafe = (): void => {
  const unprinted = [...findings.keys()].filter((finding) => !findings.get(finding))
  for (const finding of unprinted) findings.set(finding, true)
  if (unprinted.length > 0)
    printWarning('SOJOURN_UNSAFE', ['these settings are unsafe in production:', ...unprinted].join('\n- '))
}
