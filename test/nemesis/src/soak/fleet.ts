/** The six instances of the soak, and the faults that hit them. */

import type { InstanceName, Regions } from '../app/regions.js'
import type { StopSignal } from '../child.js'
import { pause } from '../pause.js'
import { oneOf } from '../random.js'
import { waysBetween } from '../wan.js'
import { REGIONS } from '../wires.js'

/** Short lifetimes, so that the number of stored sessions stops growing after twice `maxLifetime`. */
export const SESSION = { idleTimeout: 6 * 60_000, maxLifetime: 12 * 60_000 }

export const NAMES = REGIONS.flatMap((region): InstanceName[] => [`${region}1`, `${region}2`])
/** No fault stops these, so that their leaks can show. The shards of eu1 come and go, and those of ap stay. */
export const LASTING: readonly InstanceName[] = ['eu1', 'ap1', 'ap2']
const MORTAL = NAMES.filter((name) => !LASTING.includes(name))

const FAULTS = ['restart', 'restart', 'kill', 'kill', 'outage', 'cut', 'cut', 'silence'] as const
export type Phase = (typeof FAULTS)[number] | 'calm'

interface FaultLog {
  phase: Phase
  readonly log: (text: string) => void
}

/** A fault counts as the cause of failures for this long after it has healed. */
const AFTERMATH_MS = 10_000

/** Makes one fault, and heals it. Every fault takes the same number of random values. */
export const disturb = async (regions: Regions, report: FaultLog, random: () => number, signal: AbortSignal) => {
  const replace = async (name: InstanceName, how: StopSignal, downMs: number) => {
    await regions.stop(name, how)
    await pause(downMs)
    await regions.start(name)
  }
  const [fault, name, region] = [oneOf(FAULTS, random), oneOf(MORTAL, random), oneOf(REGIONS, random)]
  const ms = Math.round(2 + random() * 28) * 1000
  const ways = waysBetween(region, ...REGIONS.filter((peer) => peer !== region).slice(0, random() < 0.7 ? 2 : 1))
  const { log } = report
  report.phase = fault
  if (fault === 'restart') {
    log(`fault: rolling restart of ${MORTAL.join(', ')}`)
    for (const each of MORTAL) if (!signal.aborted) await replace(each, 'SIGTERM', 0)
  } else if (fault === 'kill' || fault === 'outage') {
    const names: InstanceName[] = fault === 'kill' ? [name] : ['us1', 'us2']
    log(`fault: kill ${names.join(', ')} for ${ms / 1000} s`)
    await Promise.all(names.map((each) => replace(each, 'SIGKILL', ms)))
  } else {
    log(`fault: ${fault} ${ways.join(' ')} for ${ms / 1000} s`)
    const heal = fault === 'cut' ? regions.wires.cut(ways) : regions.wires.spoil(ways, { kind: 'swallow' })
    await pause(ms, signal)
    heal()
  }
  await pause(AFTERMATH_MS, signal)
  report.phase = 'calm'
}
