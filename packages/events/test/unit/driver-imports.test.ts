/** File tracers, as in a standalone build of Next.js, copy only the packages whose import has a literal name. */
import { expect, it } from 'vitest'
import { readSource } from '#support/sources.js'

it.each(['amqplib', '@nats-io/transport-node', '@nats-io/jetstream', '@platformatic/kafka', 'mongodb'])(
  'a tracer sees the import of %s, and a bundler sees that it may fail',
  (driver) => {
    expect(readSource('packages/events/src/sinks/drivers.ts').text).toContain(
      `try {\n    return await import('${driver}')`,
    )
  },
)
