/** Finds out how many files and sockets this process may have open. */
import { readSystemFile } from './available-memory.js'

/** Returns the current limit, which `prlimit` can change at any time. Infinity if the system does not tell. */
export const maxOpenFiles = (): number =>
  Number(/^Max open files +(\d+)/m.exec(readSystemFile('/proc/self/limits') ?? '')?.[1] ?? Number.POSITIVE_INFINITY)
