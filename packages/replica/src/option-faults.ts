/** Checks that a replica's options are consistent with each other. Servers reuse these checks for their settings. */
import { type Limits, limitsFault, type OptionFault } from '@sojourn/core/internal'

interface Timeouts {
  readonly idleTimeout: number
  readonly maxLifetime: number
}

interface CheckedSettings {
  readonly region: string
  readonly peers: { readonly [region: string]: unknown }
  readonly session: Timeouts
  readonly consistency: { readonly timeout: number }
  readonly links: { readonly timeout: number; readonly heartbeat: number }
  readonly limits: Limits
}

/** Returns the inconsistencies. `optionNeedingSecret` names an option that needs links while no secret is set. */
export const optionFaults = (settings: CheckedSettings, optionNeedingSecret: string | undefined): OptionFault[] => {
  const { region, peers, session, consistency, links, limits } = settings
  const { idleTimeout, maxLifetime } = session
  const faults: OptionFault[] = []
  const refuse = (option: string, what: string) => faults.push({ option, what })
  if (Object.hasOwn(peers, region)) refuse(`peers.${region}`, 'is this region; name the others only')
  if (optionNeedingSecret !== undefined)
    refuse('secret', `is not set, but ${optionNeedingSecret} is; give the secret of all regions`)
  if (idleTimeout > maxLifetime)
    refuse(
      'session.idleTimeout',
      `is ${idleTimeout} ms; give at most session.maxLifetime, ${maxLifetime} ms, or a longer session.maxLifetime`,
    )
  if (links.timeout <= links.heartbeat)
    refuse('links.timeout', `is ${links.timeout} ms; give more than links.heartbeat, ${links.heartbeat} ms`)
  const { timeout } = consistency
  if (timeout > limits.maxTimeoutMs)
    refuse('consistency.timeout', `is ${timeout} ms; give at most limits.maxTimeoutMs, ${limits.maxTimeoutMs} ms`)
  const limitFault = limitsFault(limits)
  return limitFault === undefined ? faults : [...faults, limitFault]
}

/** Lowers the default idle timeout to a shorter `maxLifetime`. An explicit one is left for `optionFaults` to reject. */
export const withinLifetime = <T extends Timeouts>(session: T, isIdleTimeoutGiven: boolean): T =>
  isIdleTimeoutGiven || session.idleTimeout <= session.maxLifetime
    ? session
    : { ...session, idleTimeout: session.maxLifetime }
