/** Compares a cookie's lifetime, of which some has passed on a busy machine before the header is written. */
import { expect } from 'vitest'

const TOLERANCE_SECONDS = 60

export const expectMaxAge = (setCookie: string, seconds: number): void => {
  const maxAge = Number(/Max-Age=(\d+)/i.exec(setCookie)?.[1])
  expect(maxAge, setCookie).toBeLessThanOrEqual(seconds)
  expect(maxAge, setCookie).toBeGreaterThan(seconds - TOLERANCE_SECONDS)
}
