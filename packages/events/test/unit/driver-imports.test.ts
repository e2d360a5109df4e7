/** File tracers, as in a standalone build of Next.js, copy only the packages whose import has a literal name. */
import { expect, it } from 'vitest'
import { readSource } from '#support/sources.js'

it.each([
  ['amqplib', 'sinks/rabbitmq'],
  ['@nats-io/transport-node', 'sinks/nats'],
  ['@nats-io/jetstream', 'sinks/nats'],
  ['@platformatic/kafka', 'sinks/kafka-topic'],
  ['mongodb', 'archive/mongodb'],
])('a tracer sees the import of %s, and a bundler sees that it may fail', (driver, file) => {
  expect(readSource(`packages/events/src/${file}.ts`).text).toContain(`import('${driver}').catch(`)
})
