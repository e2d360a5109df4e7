/** Checks that links at the same position share one encoded frame. */
import { encodeMessage, type Segment } from '@sojourn/wire'
import { describe, expect, it } from 'vitest'
import { FrameCache } from '../../src/peering/sending/segments.js'

const items = [Uint8Array.of(1, 2, 3), Uint8Array.of(4)]
const segment: Segment = { type: 'segment', epoch: 0, from: 3, through: 5, mode: 'live', needs: [], holds: [], items }
const feed = '0a'.repeat(16)

describe('FrameCache', () => {
  it('a batch of commits is encoded once for all links that send it', () => {
    const frames = new FrameCache()
    const frame = frames.encode(segment)
    expect(frame).toEqual(encodeMessage(segment))
    expect(frames.encode({ ...segment, items: [...items] })).toBe(frame)
  })

  it.each<[string, Partial<Segment>]>([
    ['another epoch', { epoch: 1 }],
    ['another beginning', { from: 2 }],
    ['another end', { through: 6 }],
    ['another mode', { mode: 'prompt' }],
    ['other `needs`', { needs: [{ at: 4, feed, through: 1 }] }],
    ['other `holds`', { holds: [{ feed, through: 1 }] }],
    ['fewer items', { items: items.slice(1) }],
    ['other items', { items: [items[0]!, Uint8Array.of(5)] }],
  ])('a batch of commits is encoded again if it differs from the previous one: %s', (_what, change) => {
    const frames = new FrameCache()
    frames.encode(segment)
    const other = { ...segment, ...change }
    expect(frames.encode(other)).toEqual(encodeMessage(other))
  })
})
