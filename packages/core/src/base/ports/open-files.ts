/** Finds out how many files and sockets this process may have open. */
import { tryOrUndefined } from '../errors/errors.js'
import { readSystemFile } from './available-memory.js'
import { node } from './platform.js'

/** Returns the current limit, which `prlimit` can change at any time. Infinity if the system does not tell. */
export const maxOpenFiles = (): number =>
  Number(/^Max open files +(\d+)/m.exec(readSystemFile('/proc/self/limits') ?? '')?.[1] ?? Number.POSITIVE_INFINITY)

/** Returns the number of open files and sockets. Infinity before Linux 6.2, which cannot count them cheaply. */
export const countOpenFiles = (): number =>
  tryOrUndefined(() => node!.getBuiltinModule('node:fs').statSync('/proc/self/fd').size) || Number.POSITIVE_INFINITY
