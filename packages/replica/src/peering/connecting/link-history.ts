/** Per-peer statistics that outlive single links: failures and traffic since the replica was opened. */
import type { ErrorCode } from '@sojourn/core/internal'
import type { LinkFailure, LinkReason } from '@sojourn/wire'

/** A change of the connection to a region. `code` gives the reason if it was refused, lost, or not established. */
export interface LinkChange {
  readonly region: string
  /** `unreachable` means that no Sojourn replica responded. The region is redialed, and each failure is reported. */
  readonly state: 'up' | 'live' | 'lagging' | 'down' | 'refused' | 'unreachable'
  readonly code?: ErrorCode
  /** The code, or the kind of connection failure. */
  readonly reason?: LinkReason
  /** A human-readable description, from the operating system or from either side of the link. */
  readonly why?: string
  /** For `lagging`: true if the whole feed must be sent, because the peer has none of it. */
  readonly whole?: boolean
}

/**
 * A link that has lasted this long shows that the peer accepts us. A peer that is linked with another process of our
 * region may accept us briefly, until that process reconnects.
 */
const ACCEPTED_LINK_MS = 2_000

interface TimedLink {
  readonly heartbeat: { readonly rttMs: number | undefined; readonly ageMs: number }
}

/** The link must have a round trip, too: a peer keeps it open in silence while it checks our address. */
export const hasBeenAccepted = (link: TimedLink | undefined): boolean =>
  link?.heartbeat.rttMs !== undefined && link.heartbeat.ageMs >= ACCEPTED_LINK_MS

interface PeerHistory {
  lastError: LinkFailure | undefined
  /** Failed and lost connections, by reason. */
  readonly failures: { [reason in LinkReason]?: number }
  /** The bytes of all frames in each direction. */
  readonly traffic: { sent: number; received: number }
  /** True if the peer refused us because another process runs under our region name. */
  isOurNameTaken: boolean
}

/** The failures with which a peer refuses our name, or says that it has not decided yet. */
const NAME_CODES = new Set<ErrorCode | undefined>(['LINK_REGION_TAKEN', 'LINK_DUPLICATE'])

/** The most removed regions that are remembered. */
const MAX_REMOVED = 64

export class LinkHistory {
  readonly #regions = new Map<string, PeerHistory>()
  /** The regions that `removePeer` has removed, oldest first. */
  #removed: readonly string[] = []

  of(region: string): PeerHistory {
    return this.#regions.getOrInsertComputed(region, () => ({
      lastError: undefined,
      failures: {},
      traffic: { sent: 0, received: 0 },
      isOurNameTaken: false,
    }))
  }

  recordFailure(region: string, failure: LinkFailure): void {
    const history = this.of(region)
    history.lastError = failure
    this.countFailure(region, failure.reason)
    if (failure.code === 'LINK_REGION_TAKEN') history.isOurNameTaken = true
  }

  countFailure(region: string, reason: LinkReason): void {
    const { failures } = this.of(region)
    failures[reason] = (failures[reason] ?? 0) + 1
  }

  /**
   * Returns the peers that refuse us because another process runs under our region name. A peer that is down cannot
   * take its refusal back, so that also ends once the peer fails in another way, and any other peer has accepted us.
   * @param hasAcceptedUs returns true if a peer has accepted us since
   */
  peersRefusingOurName(hasAcceptedUs: (region: string) => boolean): string[] {
    const regions: string[] = []
    for (const [region, history] of this.#regions) {
      if (!history.isOurNameTaken) continue
      const judges = NAME_CODES.has(history.lastError?.code) ? [region] : [...this.#regions.keys()]
      if (judges.some(hasAcceptedUs)) history.isOurNameTaken = false
      else regions.push(region)
    }
    return regions
  }

  /** @param isExplicit true for a call of `removePeer`, and false for a change of the configuration */
  onRemoved(region: string, isExplicit: boolean): void {
    this.#regions.delete(region)
    const others = this.#removed.filter((other) => other !== region)
    this.#removed = isExplicit ? [...others, region].slice(-MAX_REMOVED) : others
  }

  wasRemoved(region: string): boolean {
    return this.#removed.includes(region)
  }
}
