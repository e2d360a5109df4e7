/** Closing a region in a process that nothing else keeps alive. */
import { expect, it } from 'vitest'
import { runSnippet } from '#support/pages/snippets.js'

it('an otherwise idle process completes its calls and closes its region before it exits', async () => {
  const code = `
    import { openRegion } from 'sojourn/region'
    const open = () => openRegion({ region: 'eu', location: './data' })
    const [a, b] = [await open(), await open()]
    const { id } = await a.create({ user: 'ada' })
    // The other process has a cache entry, which is invalidated by a change of the session, and by a handover.
    await b.get(id)
    await a.update(id, { cart: { tea: 1 } })
    await b.get(id)
    await a.close()
    await b.close()
    console.log('closed')`
  await using running = await runSnippet({ code })
  expect({ code: await running.ended(), output: running.output() }).toEqual({ code: 0, output: 'closed\n' })
})
