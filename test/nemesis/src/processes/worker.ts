/** A process of a region, which makes the calls that its parent sends. */
import { isSojournError, type SessionApi } from '@sojourn/core/internal'
import { openRegion, type RegionOptions } from '@sojourn/region'

/** A call of the session API, by its number. */
export interface Asked {
  readonly number: number
  readonly call: 'create' | 'get' | 'increment' | 'end'
  readonly args: readonly unknown[]
}

export interface Answered {
  readonly number: number
  /** The count in the session; its id if it is new; undefined if there is none. */
  readonly value?: number | string | undefined
  readonly error?: string
  /** True if a failed write may have been executed. */
  readonly isOpen?: boolean
}

const region = await openRegion(JSON.parse(process.env.NEMESIS_REGION!) as RegionOptions)

const resultOf = async ({ call, args }: Asked): Promise<Answered['value']> => {
  const make = region[call].bind(region) as (...args: readonly unknown[]) => ReturnType<SessionApi['get']>
  const session = await make(...args)
  return call === 'create' ? session!.id : call === 'end' ? undefined : (session?.data as { n: number } | undefined)?.n
}

process.on('message', async (asked: Asked | 'close') => {
  if (asked === 'close') {
    await region.close()
    process.disconnect()
    return
  }
  const { number } = asked
  const answer = await resultOf(asked).then(
    (value): Answered => ({ number, value }),
    (error: unknown): Answered => ({
      number,
      error: error instanceof Error ? error.message : String(error),
      isOpen: !isSojournError(error) || error.mayHaveApplied === true,
    }),
  )
  if (process.connected) process.send!(answer)
})
process.send!('ready')
