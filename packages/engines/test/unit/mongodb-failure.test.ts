/** Which errors of MongoDB's driver the engine retries. */
import { systemClock } from '@sojourn/core/internal'
import { MongoBulkWriteError, MongoClient, MongoServerError } from 'mongodb'
import { expect, it } from 'vitest'
import { MongoSession } from '../../src/mongodb/session.js'
import { isTransientFailure } from '../../src/shared/failure.js'

/** The session never connects. */
const isRetried = (error: Error): Promise<boolean> => {
  const location = { name: 'MongoDB', database: 'app', urlFor: () => 'mongodb://127.0.0.1:1' }
  const limits = { connectTimeoutMs: 60_000, timeoutMs: 60_000 }
  const session = new MongoSession({ driver: MongoClient, location, limits, clock: systemClock } as never)
  return session.awaitCall(Promise.reject(error), true).catch(isTransientFailure)
}

it('a command that an overloaded server labels as retryable is retried, also in a bulk write', async () => {
  const errorWith = (...errorLabels: string[]) => new MongoServerError({ errmsg: 'overloaded', code: 462, errorLabels })
  const rejected = errorWith('SystemOverloadedError', 'RetryableError')
  expect(await isRetried(rejected)).toBe(true)
  expect(await isRetried(new MongoBulkWriteError(rejected, undefined as never))).toBe(true)
  expect(await isRetried(errorWith('SystemOverloadedError'))).toBe(false)
})
