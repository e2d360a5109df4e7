/** The proofs by which both sides of a handshake show that they know the secret. */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { ByteWriter } from '@sojourn/core/internal'
import type { Agreement, ProtocolOffer } from './negotiation.js'

/** The messages of a handshake. */
export interface Transcript {
  readonly dialer: ProtocolOffer & { readonly region: string; readonly nonce: string }
  readonly listener: Agreement & { readonly region: string; readonly nonce: string }
}

/**
 * Computes HMAC-SHA-256 (RFC 2104) over the role and all messages of the handshake, as 64 hex digits. The role prevents
 * reflection, the nonces prevent replay, and covering the versions prevents a downgrade.
 */
export const prove = (secret: string, role: keyof Transcript, { dialer, listener }: Transcript): string => {
  const said = new ByteWriter()
    .text(`sojourn link ${role}`)
    .text(dialer.region)
    .hex(dialer.nonce)
    .uint(dialer.min)
    .uint(dialer.max)
  writeAll(said, dialer.capabilities)
  said.text(listener.region).hex(listener.nonce).uint(listener.version)
  writeAll(said, listener.capabilities)
  return createHmac('sha256', secret).update(said.finish()).digest('hex')
}

const writeAll = (out: ByteWriter, names: readonly string[]): void => {
  out.uint(names.length)
  for (const name of names) out.text(name)
}

/** In constant time. */
export const sameProof = (a: string, b: string): boolean =>
  a.length === b.length && timingSafeEqual(Buffer.from(a, 'hex'), Buffer.from(b, 'hex'))
