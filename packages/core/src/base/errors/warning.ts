/** Prints warnings for developers. They go through `process.emitWarning`, which Node.js prints by default. */
import { node } from '../ports/platform.js'

const printed = new Set<string>()

/** Prints a warning. @param code identifies it, and begins with `SOJOURN_` */
export const printWarning = (code: string, message: string, type = 'SojournWarning'): void => {
  // Cloudflare Workers have a `process` without this function.
  if (node?.emitWarning === undefined) console.warn(`${type}: ${message}`)
  else node.emitWarning(message, { type, code })
}

/** Prints the warning with this code once per process and topic. @param topic from a fixed list, such as of methods */
export const warnOnceAbout = (topic: string, code: string, message: string, type?: string): void => {
  if (printed.has(code + topic)) return
  printed.add(code + topic)
  printWarning(code, message, type)
}

/** Prints the warning with this code once per process. */
export const warnOnce = (code: string, message: string, type?: string): void => warnOnceAbout('', code, message, type)
