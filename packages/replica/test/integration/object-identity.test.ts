/** Tests that nested objects keep their identity when a session is read and written in different processes. */
import { identifyAt, tokensIn, tokensOf } from '@sojourn/core/internal'
import { openReplica } from '@sojourn/replica'
import { describe, expect, it } from 'vitest'

type UserData = { user: { name: string; seen?: string } }

/** A shard may move to another process between the read and the write of a request. */
describe('the identity of nested objects', () => {
  it('a nested object that was read from a session has a token that identifies it to other processes', async () => {
    await using replica = await openReplica({ region: 'eu', location: ':memory:' })
    const { data } = await replica.create<UserData>({ user: { name: 'ada' } })
    const [token] = tokensOf(data)
    expect(token).toMatch(/[1-9a-f]/)
    expect(tokensIn(data)).toEqual([{ path: '/user', object: token }])
  })

  it('an edit from another process is dropped if its token names a nested object that has been replaced', async () => {
    await using replica = await openReplica({ region: 'eu', location: ':memory:' })
    const { id, data } = await replica.create<UserData>({ user: { name: 'ada' } })
    const base = structuredClone(data) as UserData
    identifyAt(base, '/user', tokensOf(data)[0]!)
    await replica.replace<UserData>(id, { user: { name: 'bob' } }, { base: data, assigned: ['/user'] })
    const saved = await replica.replace<UserData>(id, { user: { name: 'ada', seen: 'ada' } }, { base })
    expect(saved.data).toEqual({ user: { name: 'bob' } })
  })
})
