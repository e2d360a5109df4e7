/** The CPU time of this process in milliseconds. Tests of costs use it, because other programs may be running. */
export const cpuMs = (): number => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/** Returns true if some work takes less CPU time than this. It gets three tries, because a garbage collection counts too. */
export const isQuick = (work: () => unknown, maxMs: number): boolean =>
  [1, 2, 3].some(() => {
    const before = cpuMs()
    work()
    return cpuMs() - before < maxMs
  })
