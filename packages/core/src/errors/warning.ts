/** Prints warnings for developers. They go through `process.emitWarning`, which Node.js prints by default. */
import { node } from '../ports/platform.js'

const printedCodes = new Set<string>()

/** Prints a warning. @param code identifies it, and begins with `SOJOURN_` */
export const printWarning = (code: string, message: string, type = 'SojournWarning'): void => {
  // Cloudflare Workers have a `process` without this function.
  if (node?.emitWarning === undefined) console.warn(`${type}: ${message}`)
  else node.emitWarning(message, { type, code })
}

/** Prints the warning with this code once per process. */
export const warnOnce = (code: string, message: string, type?: string): void => {
  if (printedCodes.has(code)) return
  printedCodes.add(code)
  printWarning(code, message, type)
}

/**
 * Warns once about a deprecated name. `node --no-deprecation` hides it.
 * @example warnDeprecated('replica.readLevel', 'replica.levels.read')
 */
export const warnDeprecated = (former: string, instead: string): void =>
  warnOnce(`SOJOURN_DEPRECATED: ${former}`, `${former} is deprecated. Use ${instead}`, 'DeprecationWarning')
