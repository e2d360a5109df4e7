/** Reads a Kafka topic from its beginning to its current end. `sojourn restore` rebuilds a store from it. */
import type * as Kafka from '@platformatic/kafka'
import { type CloudEvent, SojournError, systemClock } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import { Destination } from './destination.js'
import { loadKafka } from './drivers.js'
import { addSnappyFraming } from './kafka-snappy.js'
import { kafkaTopic } from './kafka-topic.js'

const FETCH_BYTES = 4 * 1024 * 1024
const NO_EPOCH = -1
/** The attribute bit of a control batch, which contains transaction markers instead of messages. */
const CONTROL_BATCH_BIT = 0x20

const eventsIn = ({ attributes, firstOffset, records }: Kafka.RecordsBatch, fromOffset: bigint, partition: number) =>
  records.flatMap(({ value, offsetDelta }): CloudEvent[] => {
    const offset = firstOffset + BigInt(offsetDelta)
    if (attributes & CONTROL_BATCH_BIT || offset < fromOffset || !value?.length) return []
    const event = tryParseJson(value.toString()) as CloudEvent | null | undefined
    if (event?.specversion === '1.0' && event.data) return [event]
    throw new SojournError('SINK_FAILED', `the message at offset ${offset} of partition ${partition} is not an event`)
  })

/**
 * Yields the events of a topic, partition by partition. It joins no consumer group and commits no offsets.
 * @example for await (const events of readKafka('kafka://broker:9092/sessions')) console.log(events.length)
 * @throws INVALID_OPTION, SINK_FAILED
 */
export const readKafka = async function* (url: string): AsyncGenerator<readonly CloudEvent[]> {
  const { topic, destinationName, clientOptions } = kafkaTopic({ url })
  const { Consumer, ListOffsetTimestamps, compressionsAlgorithms } = await loadKafka()
  addSnappyFraming(compressionsAlgorithms.snappy)
  const source = new Destination(destinationName, systemClock)
  const consumer = source.addResource(new Consumer({ ...clientOptions(), groupId: 'sojourn' }), (opened) =>
    opened.close(),
  )
  const listOffsets = (timestamp: bigint) =>
    source.run(async () => (await consumer.listOffsets({ topics: [topic], timestamp })).get(topic)!)
  const fetchBatches = async (partition: number, fetchOffset: bigint): Promise<Kafka.RecordsBatch[]> => {
    const { id, partitions } = (await consumer.metadata({ topics: [topic] })).topics.get(topic)!
    const partitionRequest = {
      partition,
      fetchOffset,
      partitionMaxBytes: FETCH_BYTES,
      currentLeaderEpoch: NO_EPOCH,
      lastFetchedEpoch: NO_EPOCH,
    }
    const { responses } = await consumer.fetch({
      node: partitions[partition]!.leader,
      topics: [{ topicId: id, partitions: [partitionRequest] }],
    })
    const batches = responses[0]?.partitions[0]?.records
    // Taking an empty response for the end of the partition could miss a logout.
    if (!batches?.length)
      throw new SojournError('SINK_FAILED', `partition ${partition} has nothing at offset ${fetchOffset}. Try again`)
    return batches
  }
  try {
    for (const [partition, firstOffset] of (await listOffsets(ListOffsetTimestamps.EARLIEST)).entries()) {
      const endOffset = (await listOffsets(ListOffsetTimestamps.LATEST))[partition]!
      for (let offset = firstOffset; offset < endOffset;)
        for (const batch of await source.run(() => fetchBatches(partition, offset))) {
          yield eventsIn(batch, offset, partition)
          // Compaction may have removed the last records of a batch, but leaves its range of offsets.
          offset = batch.firstOffset + BigInt(batch.lastOffsetDelta + 1)
        }
    }
  } finally {
    await source.close()
  }
}
