/** Reads a server's memory from its reply to INFO. Some services answer INFO on a connection, but not in a script. */

export interface MemoryInfo {
  /** The server's `maxmemory`: 0 if it has none, and undefined if it hides it. */
  readonly limitBytes: number | undefined
  /** The memory that counts against the limit. */
  readonly usedBytes: number
  /** True if the server may evict keys that have an expiry. */
  readonly canEvict: boolean
}

export const parseMemoryInfo = (info: string): MemoryInfo => {
  const figure = (name: string) => {
    const digits = new RegExp(`^${name}:(\\d+)`, 'm').exec(info)?.[1]
    return digits === undefined ? undefined : Number(digits)
  }
  const limitBytes = figure('maxmemory')
  return {
    limitBytes,
    usedBytes: (figure('used_memory') ?? 0) - (figure('mem_not_counted_for_evict') ?? 0),
    canEvict: limitBytes !== 0 && /^maxmemory_policy:volatile/m.test(info),
  }
}
