/** The version of this build, and the version of Node.js that it needs. */

/** The version and the commit, such as `0.1.0+1a2b3c4`, written into the compiled file by `tools/release/stamp.mjs`. */
export const VERSION: string = '0.0.0+source'

const MIN_NODE_VERSION = 26

// Every entry point loads this file. An older Node.js would otherwise fail much later, at the first missing feature.
// Bun, Deno and edge runtimes also report a version of Node.js, but have another user agent.
const { process: runtime, navigator: agent } = globalThis as Partial<typeof globalThis>
const nodeVersion = runtime?.versions?.node ?? ''
if (Number.parseInt(nodeVersion, 10) < MIN_NODE_VERSION && (agent?.userAgent ?? 'Node.js').startsWith('Node.js'))
  throw new Error(`Sojourn needs Node.js ${MIN_NODE_VERSION} or later, and this is Node.js ${nodeVersion}`)
