import { identifyAt, tokensIn, tokensOf } from '@sojourn/core/internal'
import { openReplica } from '@sojourn/replica'
import { describe, expect, it } from 'vitest'

type Visit = { user: { name: string; seen?: string } }

/** A shard may move to another process between the read and the write of a request. */
describe('objects that were read at one process and are written at another', () => {
  it('[DOC-7] are named in a call to another process if this one has read them itself', async () => {
    await using replica = await openReplica({ region: 'eu', location: ':memory:' })
    const { data } = await replica.create<Visit>({ user: { name: 'ada' } })
    const [token] = tokensOf(data)
    expect(token).toMatch(/[1-9a-f]/)
    expect(tokensIn(data, data)).toEqual([['/user', token]])
  })

  it('[DOC-7] are recognized here if another process has read them', async () => {
    await using replica = await openReplica({ region: 'eu', location: ':memory:' })
    const { id, data } = await replica.create<Visit>({ user: { name: 'ada' } })
    const base = structuredClone(data) as Visit
    identifyAt(base, '/user', tokensOf(data)[0]!)
    await replica.replace<Visit>(id, { user: { name: 'bob' } }, { base: data, assigned: ['/user'] })
    const saved = await replica.replace<Visit>(id, { user: { name: 'ada', seen: 'ada' } }, { base })
    expect(saved.data).toEqual({ user: { name: 'bob' } })
  })
})
