/**
 * Compares the options that take effect only in the process that runs a shard. When an app leaves its shards to servers,
 * such an option is easily left behind. A sink would then get no events, and the others would be only those that the
 * region remembers (`remembered-options.ts`).
 *
 * Unlike the options in `shards/fingerprints.ts`, these may differ between owners, as they do in a rolling deploy.
 */

/** The options that a process has changed from their defaults, by their paths. They contain no address and no secret. */
export type OwnerOptions = { readonly [path: string]: unknown }

export const OWNER_PATHS = [
  'consistency.read',
  'consistency.write',
  'consistency.timeout',
  'reuse',
  'fsync',
  'erasureInterval',
  'purgeGrace',
  'limits.maxSessionBytes',
  'limits.maxKeyBytes',
  'limits.maxDepth',
]

export const valueAt = (settings: object, path: string): unknown =>
  path.split('.').reduce((group, name) => Object(group)[name], settings)

/** @param sinks the names of the sinks, including the archive */
export const ownerOptionsOf = (
  settings: { readonly peers: object },
  defaults: object,
  sinks: readonly string[],
): OwnerOptions => {
  const changedPaths = OWNER_PATHS.filter((path) => valueAt(settings, path) !== valueAt(defaults, path))
  return Object.fromEntries([
    ...changedPaths.map((path) => [path, valueAt(settings, path)]),
    ...Object.keys(settings.peers).map((peer) => [`peers.${peer}`, true]),
    ...sinks.map((sink) => [`the sink ${sink}`, true]),
  ])
}

/** Returns the paths of the options in `wanted` that `actual` lacks, or has with another value. */
export const unmatchedOptions = (wanted: OwnerOptions, actual: OwnerOptions): string[] =>
  Object.keys(wanted).filter((path) => wanted[path] !== actual[path])
