/** The part of `node:zlib` that the replica uses, for the demo in the browser: only the CRC-32 checksum. */

const POLYNOMIAL = 0xedb88320

/** CRC-32 (RFC 1952), continued from an earlier result. */
export const crc32 = (bytes: Uint8Array, previous = 0): number => {
  let crc = ~previous
  for (const byte of bytes) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (POLYNOMIAL & -(crc & 1))
  }
  return ~crc >>> 0
}
