/**
 * Stores Better Auth's verifications, so that a used code stays used.
 *
 * Better Auth takes a code to check it, and writes it back after a wrong attempt. That copy would survive a concurrent
 * use in another region. So each code has a counter of uses: taking it adds 1, and writing it back subtracts 1.
 */
import type { KeyValues } from '@sojourn/middleware'

/** Matches the count of attempts at the end of a stored code. Only codes that allow several attempts have one. */
const ATTEMPTS = /:\d+$/

/** Returns the key and ttl of a code's counter, or undefined for other verifications. A copy keeps its `createdAt`. */
const counterOf = (key: string, stored: string | null) => {
  try {
    const { value, createdAt, expiresAt } = JSON.parse(stored ?? '{}')
    const ttl = (Date.parse(expiresAt) - Date.parse(createdAt)) / 1_000
    return ATTEMPTS.test(value) && ttl > 0 ? { key: `sojourn-uses:${createdAt}:${key}`, ttl } : undefined
  } catch {
    return undefined
  }
}

const isUsed = async (store: KeyValues, counterKey: string): Promise<boolean> => Number(await store.get(counterKey)) > 0

export const readVerification = async (store: KeyValues, key: string): Promise<string | null> => {
  const stored = await store.get(key, 'ask')
  const counter = counterOf(key, stored)
  return counter && (await isUsed(store, counter.key)) ? null : stored
}

export const takeVerification = async (store: KeyValues, key: string): Promise<string | null> => {
  if ((await readVerification(store, key)) === null) return null
  const taken = await store.take(key)
  const counter = counterOf(key, taken)
  if (counter) await store.increment(counter.key, counter.ttl)
  return taken
}

export const writeVerification = async (store: KeyValues, key: string, value: string, ttl: number): Promise<void> => {
  const counter = counterOf(key, value)
  if (counter && (await isUsed(store, counter.key))) await store.increment(counter.key, counter.ttl, -1)
  await store.set(key, value, ttl)
}
