/**
 * Adds the snappy-java framing to the Kafka driver's Snappy codec. Brokers write this format when they compact a topic,
 * and the driver cannot read it.
 */
import type * as Kafka from '@platformatic/kafka'

/** The format starts with these bytes and two version numbers. Length-prefixed blocks follow. */
const MAGIC = Buffer.from('\x82SNAPPY\0', 'latin1')
const HEADER_BYTES = MAGIC.length + 8
const LENGTH_BYTES = 4

type Codec = (typeof Kafka.compressionsAlgorithms)['snappy']

const patchedCodecs = new WeakSet<Codec>()

/** Patches the driver's codec, which has no option for this. Unframed input goes to the original function. */
export const addSnappyFraming = (codec: Codec): void => {
  if (patchedCodecs.has(codec)) return
  patchedCodecs.add(codec)
  const { decompressSync } = codec
  const decompress: Codec['decompressSync'] = (data) => {
    const bytes = Buffer.isBuffer(data) ? data : data.buffer
    if (!MAGIC.equals(bytes.subarray(0, MAGIC.length))) return decompressSync(data)
    const blocks: Buffer[] = []
    for (let offset = HEADER_BYTES; offset < bytes.length;) {
      const start = offset + LENGTH_BYTES
      offset = start + bytes.readUInt32BE(offset)
      blocks.push(decompressSync(bytes.subarray(start, offset)))
    }
    return Buffer.concat(blocks)
  }
  Object.assign(codec, { decompressSync: decompress })
}
