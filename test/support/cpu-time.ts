/** The CPU time of this process in milliseconds. Tests of costs use it, because other programs may be running. */
export const cpuMs = (): number => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}
