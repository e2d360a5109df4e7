/** The sink that produces events to a Kafka topic. */
import type * as Kafka from '@platformatic/kafka'
import { type CloudEvent, type EventSink, KEY_BYTES, type RejectedEvent, SojournError } from '@sojourn/core/internal'
import { createSink } from './destination.js'
import { loadKafka } from './drivers.js'
import { kafkaTopic } from './kafka-topic.js'
import type { KafkaOptions } from './options.generated.js'
import { CONTENT_TYPE } from './session-queues.js'

type Message = Kafka.MessageToProduce<Buffer, Buffer, Buffer, Buffer>

const HEADERS = new Map([[Buffer.from('content-type'), Buffer.from(CONTENT_TYPE)]])
/** An upper bound for the keys, headers and framing of one event. */
const OVERHEAD_BYTES = 320
const BROKER_DEFAULT = -1
const TOO_LARGE_CODES = ['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE']

/**
 * Converts an event to messages, usually one with the session's handle (its public name) as the key.
 *
 * With the option `records`, the topic is compacted, so only the last message of each key survives. A logout could then
 * be overwritten by a snapshot, or by a region that has not seen it yet. So an ended session gets two messages: its
 * record under a unique key, and a tombstone that deletes the session's data under the usual key.
 */
const messagesOf = ({ id, subject = id, data }: CloudEvent, value: Buffer, topic: string): Message[] => {
  const key = Buffer.from(subject)
  if (data.record === undefined || data.state !== 'ended') return [{ topic, key, value, headers: HEADERS }]
  return [
    { topic, key: Buffer.from(`${subject}/ended/${id}`), value, headers: HEADERS },
    { topic, key },
  ]
}

const ensureTopic = async (admin: Kafka.Admin, { topic, settings }: ReturnType<typeof kafkaTopic>): Promise<void> => {
  if ((await admin.listTopics()).includes(topic)) return
  if (!settings.create) throw new SojournError('SINK_FAILED', `the topic ${topic} does not exist, and create is false`)
  const compactionConfigs = [
    { name: 'cleanup.policy', value: 'compact,delete' },
    { name: 'retention.ms', value: `${settings.recordRetention}` },
  ]
  const configs = settings.records ? compactionConfigs : []
  try {
    await admin.createTopics({ topics: [topic], partitions: BROKER_DEFAULT, replicas: BROKER_DEFAULT, configs })
  } catch (error) {
    if (!(error as Kafka.GenericError).findBy?.('apiId', 'TOPIC_ALREADY_EXISTS')) throw error
  }
}

/**
 * Returns a function that splits a batch into requests and sends them one at a time. With several requests in flight,
 * the driver's sequence numbers get out of order.
 * @param produce returns false if the request is too large for the topic
 */
const createBatchSender = (produce: (messages: Message[]) => Promise<boolean>, topic: string, maxBytes: number) => {
  /** The size limit of a request, halved whenever the broker rejects one. A larger event is sent alone. */
  let requestBytes = maxBytes
  return async (events: readonly CloudEvent[]): Promise<RejectedEvent[]> => {
    const rejected: RejectedEvent[] = []
    const unsent = events.flatMap((event) => {
      const value = Buffer.from(JSON.stringify(event))
      const bytes = value.length + OVERHEAD_BYTES
      if (bytes <= maxBytes) return { id: event.id, bytes, messages: messagesOf(event, value, topic) }
      rejected.push({ id: event.id, reason: `${bytes} bytes exceed maxBatchBytes` })
      return []
    })
    while (unsent.length > 0) {
      let { bytes } = unsent[0]!
      let count = 1
      while (count < unsent.length && bytes + unsent[count]!.bytes <= requestBytes) bytes += unsent[count++]!.bytes
      if (await produce(unsent.slice(0, count).flatMap(({ messages }) => messages))) unsent.splice(0, count)
      else if (count > 1) requestBytes = bytes / 2
      else rejected.push({ id: unsent.shift()!.id, reason: `${bytes} bytes exceed the topic's max.message.bytes` })
    }
    return rejected
  }
}

/**
 * Produces idempotently and with `acks=all`. The key is the session's handle.
 * @example kafkaSink({ url: 'kafka://broker-1:9092,broker-2:9092/sessions', types: ['elevated', 'ended'] })
 * @throws INVALID_OPTION
 */
export const kafkaSink = (options: KafkaOptions): EventSink => {
  const target = kafkaTopic(options)
  const { topic, destinationName, settings, clientOptions } = target
  return createSink('kafka', destinationName, settings, async (destination) => {
    const { Admin, Producer, ProduceAcks, compatibilityPartitioner } = await loadKafka()
    const admin = destination.addResource(new Admin(clientOptions()), (opened) => opened.close())
    await ensureTopic(admin, target)
    await admin.close()
    const newProducer = () =>
      new Producer({
        ...clientOptions(),
        idempotent: true,
        acks: ProduceAcks.ALL,
        compression: settings.compression,
        // Use the partition that Java's client would choose for the handle, ignoring any suffix of the key.
        partitioner: (message) => compatibilityPartitioner(message, (message.key as Buffer).subarray(0, 2 * KEY_BYTES)),
      })
    let producer = newProducer()
    destination.addResource(undefined, () => producer.close())
    const produce = async (messages: Message[]): Promise<boolean> => {
      try {
        await producer.send({ messages })
        return true
      } catch (error) {
        if (!TOO_LARGE_CODES.some((code) => (error as Kafka.GenericError).findBy?.('apiId', code))) throw error
        // Other partitions may have accepted their messages, so this producer's sequence numbers are unreliable.
        await producer.close()
        destination.checkOpen()
        producer = newProducer()
        return false
      }
    }
    return createBatchSender(produce, topic, settings.maxBatchBytes)
  })
}
