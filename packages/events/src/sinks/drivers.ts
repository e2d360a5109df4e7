/**
 * Loads the optional drivers of sinks. Each import has a literal name, so that file tracers copy the driver, as in a
 * standalone build of Next.js. Each is also directly inside its own `try`, because only then does webpack accept that
 * the driver is not installed.
 */
import { throwMissingPackage } from './destination.js'

const NATS_PACKAGES = '@nats-io/transport-node @nats-io/jetstream'

export const loadKafka = async () => {
  try {
    return await import('@platformatic/kafka')
  } catch (cause) {
    return throwMissingPackage('@platformatic/kafka')(cause)
  }
}

export const loadNats = async () => {
  try {
    return await import('@nats-io/transport-node')
  } catch (cause) {
    return throwMissingPackage('@nats-io/transport-node', NATS_PACKAGES)(cause)
  }
}

export const loadJetStream = async () => {
  try {
    return await import('@nats-io/jetstream')
  } catch (cause) {
    return throwMissingPackage('@nats-io/jetstream', NATS_PACKAGES)(cause)
  }
}

export const loadAmqp = async () => {
  try {
    return await import('amqplib')
  } catch (cause) {
    return throwMissingPackage('amqplib')(cause)
  }
}

export const loadMongo = async () => {
  try {
    return await import('mongodb')
  } catch (cause) {
    return throwMissingPackage('mongodb')(cause)
  }
}
