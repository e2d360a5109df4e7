/** The challenge-response proofs by which two regions show that they know their shared secret, without sending it. */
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
export const computeProof = (secret: string, role: keyof Transcript, { dialer, listener }: Transcript): string => {
  const transcript = new ByteWriter()
    .text(`sojourn link ${role}`)
    .text(dialer.region)
    .hex(dialer.nonce)
    .uint(dialer.min)
    .uint(dialer.max)
  writeNames(transcript, dialer.capabilities)
  transcript.text(listener.region).hex(listener.nonce).uint(listener.version)
  writeNames(transcript, listener.capabilities)
  return createHmac('sha256', secret).update(transcript.finish()).digest('hex')
}

const writeNames = (writer: ByteWriter, names: readonly string[]): void => {
  writer.uint(names.length)
  for (const name of names) writer.text(name)
}

/** Compares two proofs in constant time. */
export const sameProof = (a: string, b: string): boolean =>
  a.length === b.length && timingSafeEqual(Buffer.from(a, 'hex'), Buffer.from(b, 'hex'))
