/**
 * Tracks the peers that are *skipping*: they have acknowledged a commit that they could not accept, and have not said
 * which (ADR 7). Their acknowledgements do not show which records they have, so an awaited write is sent ahead, and the
 * peer confirms it by itself.
 *
 * Doing so for every write would double the traffic. So a confirmation is also a *proof* that the peer has the record,
 * and acknowledgements then count for that record again. A proof is discarded when the peer may lack something again:
 * when it announces another skip, which it does before it acknowledges that, when its link ends, and when a third
 * region changes the record.
 */
import type { SessionKey } from '@sojourn/core/internal'

/** The most proofs for one peer. Beyond that, all are discarded, and each record's next write travels twice. */
export const MAX_PROOFS = 16_384

/** A proof is created when its record is sent, so that it can be discarded while the confirmation is on its way. */
export interface Proof {
  isConfirmed: boolean
}

export class SkippingPeers {
  /** The proofs of each region that is skipping. */
  readonly #proofs = new Map<string, Map<SessionKey, Proof>>()

  has(region: string): boolean {
    return this.#proofs.has(region)
  }

  /** Notes that a region has skipped a record, which may be any of the proven ones. */
  add(region: string): void {
    this.#proofs.set(region, new Map())
  }

  delete(region: string): boolean {
    return this.#proofs.delete(region)
  }

  /** Discards a region's proofs, because its notice of a skip may have been lost with the link. */
  onLinkEnded(region: string): void {
    this.#proofs.get(region)?.clear()
  }

  /** Discards the proofs of records that third regions have changed. The peer may have skipped such a change earlier. */
  onCommitted(commits: readonly { readonly key: SessionKey; readonly source: string }[]): void {
    for (const [region, proofs] of this.#proofs)
      for (const { key, source } of commits) if (source !== 'local' && source !== region) proofs.delete(key)
  }

  /** True if the region may lack one of these records despite its acknowledgements. */
  needsProof(region: string, keys: readonly SessionKey[]): boolean {
    const proofs = this.#proofs.get(region)
    return proofs !== undefined && keys.some((key) => !proofs.get(key)?.isConfirmed)
  }

  /** Call it before records are read to be sent ahead. Returns the proofs that the region's confirmation completes. */
  beginProofs(region: string, keys: readonly SessionKey[]): Proof[] {
    const proofs = this.#proofs.get(region)
    if (proofs === undefined) return []
    return keys.map((key) => {
      const proof = proofs.get(key) ?? { isConfirmed: false }
      if (proofs.size >= MAX_PROOFS && !proofs.has(key)) proofs.clear()
      proofs.set(key, proof)
      return proof
    })
  }
}
