/** A name server that answers only when the test tells it to. */
import dns, { type LookupAddress } from 'node:dns'
import type { LookupFunction } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { vi } from 'vitest'

/** Holds back this process's lookups of all names that end in `.localhost`. */
export const holdLookups = () => {
  const held: Parameters<LookupFunction>[] = []
  const systemLookup = dns.lookup as LookupFunction
  const lookup: LookupFunction = (...args) => (args[0].endsWith('.localhost') ? held.push(args) : systemLookup(...args))
  const spy = vi.spyOn(dns, 'lookup').mockImplementation(lookup as never)
  /** Ends all running lookups with these addresses, or with this error code. */
  const answer = async (outcome: LookupAddress[] | string) => {
    for (const [, , done] of held.splice(0))
      if (typeof outcome === 'string') done(Object.assign(new Error(outcome), { code: outcome }), [])
      else done(null, outcome)
    await nextTurn()
  }
  return {
    answer,
    /** The name of each running lookup. */
    names: () => held.map(([name]) => name),
    async [Symbol.asyncDispose]() {
      await answer('ENOTFOUND')
      spy.mockRestore()
    },
  }
}
