/** The order in which the parts of a server start and stop, and the handling of failures. */
import { describe, expect, it } from 'vitest'
import { type Part, startParts } from '../../src/part.js'

const NEVER = new Promise<void>(() => {})

/** Parts that record their events. */
const recorder = () => {
  const happened: string[] = []
  const part = (name: string, more: Partial<Part> = {}): Part => ({
    async start() {
      await more.start?.()
      happened.push(`${name} starts`)
    },
    async stop() {
      happened.push(`${name} stops`)
      await more.stop?.()
    },
  })
  return { happened, part }
}

const fails = (why: string) => () => Promise.reject(new Error(why))

describe('the parts of a server', () => {
  it('the parts of a server start in order and stop in reverse order', async () => {
    const { happened, part } = recorder()
    const running = await startParts([part('a'), part('b'), part('c')])
    expect(happened).toEqual(['a starts', 'b starts', 'c starts'])
    happened.length = 0
    expect(await running.stop(NEVER)).toBe('done')
    expect(happened).toEqual(['c stops', 'b stops', 'a stops'])
  })

  it('if a part fails to start, the earlier parts are stopped and its error is thrown', async () => {
    const { happened, part } = recorder()
    const parts = [part('a'), part('b', { stop: fails('b stays') }), part('c', { start: fails('no port') }), part('d')]
    await expect(startParts(parts)).rejects.toThrow('no port')
    expect(happened).toEqual(['a starts', 'b starts', 'b stops', 'a stops'])
  })

  it('if a part fails to stop, the other parts are still stopped and its error is thrown', async () => {
    const { happened, part } = recorder()
    const running = await startParts([part('a'), part('b', { stop: fails('the disk is full') }), part('c')])
    happened.length = 0
    await expect(running.stop(NEVER)).rejects.toThrow('the disk is full')
    expect(happened).toEqual(['c stops', 'b stops', 'a stops'])
  })

  it('once the shutdown deadline has passed, the remaining parts are stopped without waiting for them', async () => {
    const { happened, part } = recorder()
    const running = await startParts([part('a'), part('b', { stop: () => NEVER }), part('c')])
    happened.length = 0
    let over = () => {}
    const stopping = running.stop(
      new Promise((resolve) => {
        over = resolve
      }),
    )
    over()
    expect(await stopping).toBe('cut')
    expect(happened).toEqual(['c stops', 'b stops', 'a stops'])
  })
})
