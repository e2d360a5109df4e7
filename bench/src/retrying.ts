/** Lets a load wait for a store that is at its limit. */
import { setTimeout as pause } from 'node:timers/promises'

const RETRY_MS = 100
const MAX_RETRIES = 600

/** Repeats a call while Sojourn refuses it, as it does when the disk is behind. */
export const retrying = async <T>(call: () => Promise<T>): Promise<T> => {
  for (let retries = 0; ; retries++) {
    try {
      return await call()
    } catch (error) {
      if ((error as { code?: string }).code !== 'OVERLOADED' || retries === MAX_RETRIES) throw error
      await pause(RETRY_MS)
    }
  }
}
