/**
 * Finds out how much memory this process may use. Node.js reports only the limit of the process's own control group, but
 * ECS and systemd's slices put their limit on a parent. So this file also reads those of the parents that are visible.
 */
import { tryOrUndefined } from '../errors/errors.js'
import { node } from './platform.js'

const GROUPS_FOLDER = '/sys/fs/cgroup'
/** The memory that is assumed if the runtime does not tell. */
const ASSUMED_BYTES = 1024 ** 3

/** Returns a file's text. Undefined if it is missing, or must not be read. */
type ReadFile = (path: string) => string | undefined

/** Returns `/a/b`, `/a` and the empty root for `/a/b`. */
const groupAndParents = (group: string): string[] =>
  group.split('/').map((_, index, names) => names.slice(0, names.length - index).join('/'))

/** Returns the lowest memory limit of this process's control group and its parents, in bytes. Infinity without one. */
export const controlGroupLimit = (read: ReadFile): number => {
  const groups = read('/proc/self/cgroup') ?? ''
  // Version 1 reports the limit that follows from all parents, even from those that a container cannot see.
  const [, groupV1] = /^\d+:(?:\w+,)*memory(?:,\w+)*:(\/.*)$/m.exec(groups) ?? []
  const limitV1 = (group: string) =>
    /^hierarchical_memory_limit (\d+)$/m.exec(read(`${GROUPS_FOLDER}/memory${group}/memory.stat`) ?? '')?.[1]
  const [, groupV2 = ''] = /^0::(\/.*)$/m.exec(groups) ?? []
  const limitV2 = (group: string) => read(`${GROUPS_FOLDER}${group}/memory.max`)
  const limits = groupV1 === undefined ? groupAndParents(groupV2).map(limitV2) : groupAndParents(groupV1).map(limitV1)
  return Math.min(...limits.map((limit) => Number(limit) || Number.POSITIVE_INFINITY))
}

/** Reads nothing on Deno, which would ask its user for a permission. */
export const readSystemFile: ReadFile = (path) =>
  node?.platform === 'linux' && node.versions.deno === undefined
    ? tryOrUndefined(() => node!.getBuiltinModule('node:fs').readFileSync(path, 'utf8'))
    : undefined

/** The result of {@link controlGroupLimit}, which is read only once. */
let groupLimit: number | undefined

/** The bytes that this process may use: its container's limit, or else the machine's memory. */
export const availableMemory = (): number => {
  if (node === undefined) return Number.POSITIVE_INFINITY
  groupLimit ??= controlGroupLimit(readSystemFile)
  return Math.min(
    groupLimit,
    // Deno without `--allow-sys`, and Node.js with `--permission`, throw instead of answering.
    tryOrUndefined(() => node!.constrainedMemory()) || Number.POSITIVE_INFINITY,
    tryOrUndefined(() => node!.getBuiltinModule('node:os').totalmem()) || ASSUMED_BYTES,
  )
}
