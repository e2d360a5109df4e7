import type { Plan } from '@sojourn/sim'

/**
 * A world without random faults: the test decides what happens. All regions and connections have the same properties.
 */
export const calmPlan = (
  regions: readonly string[],
  options: Plan['options'][string],
  wire: Partial<Plan['wires'][string]> = {},
): Plan => {
  const each = <T>(names: readonly string[], value: T) => Object.fromEntries(names.map((name) => [name, value]))
  const ways = regions.flatMap((from) => regions.filter((to) => to !== from).map((to) => `${from}>${to}`))
  return {
    seed: 1,
    regions,
    options: each(regions, options),
    wires: each(ways, { latencyMs: 5, jitterMs: 0, bytesPerMs: 10_000, loss: 0, duplication: 0, ...wire }),
    disks: each(regions, { writeMs: 0, syncMs: 0, appendMs: 0 }),
    clocks: each(regions, 0),
    faults: [],
    steps: [],
    endsAt: 0,
  }
}
