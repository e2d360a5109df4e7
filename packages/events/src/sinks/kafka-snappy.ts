/** Reads Snappy in the frames of Java, which the driver does not know. A broker writes them when it compacts a topic. */
import type * as Kafka from '@platformatic/kafka'

/** Begins the format of snappy-java. Two version numbers follow, and then blocks, each after its length. */
const MAGIC = Buffer.from('\x82SNAPPY\0', 'latin1')
const HEADER_BYTES = MAGIC.length + 8
const LENGTH_BYTES = 4

type Codec = (typeof Kafka.compressionsAlgorithms)['snappy']

const extended = new WeakSet<Codec>()

/** Extends the driver's codec, which has no option for it. Other input is read as before. */
export const readFramedSnappy = (codec: Codec): void => {
  if (extended.has(codec)) return
  extended.add(codec)
  const { decompressSync } = codec
  const decompress: Codec['decompressSync'] = (data) => {
    const bytes = Buffer.isBuffer(data) ? data : data.buffer
    if (!MAGIC.equals(bytes.subarray(0, MAGIC.length))) return decompressSync(data)
    const blocks: Buffer[] = []
    for (let at = HEADER_BYTES; at < bytes.length; ) {
      const start = at + LENGTH_BYTES
      at = start + bytes.readUInt32BE(at)
      blocks.push(decompressSync(bytes.subarray(start, at)))
    }
    return Buffer.concat(blocks)
  }
  Object.assign(codec, { decompressSync: decompress })
}
