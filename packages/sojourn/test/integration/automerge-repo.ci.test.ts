/** Sessions as documents of automerge-repo, loaded as docs/guide/conflicts.md says. */
import { save } from '@automerge/automerge'
import { Repo } from '@automerge/automerge-repo'
import { openRegion } from 'sojourn'
import { exportDocument, mergeDocument } from 'sojourn/automerge'
import { expect, it, onTestFinished } from 'vitest'

it('the edits of an export that a repo has imported merge into the session', async () => {
  await using sessions = await openRegion({ region: 'eu', location: ':memory:' })
  const { id } = await sessions.create({ cart: ['tea'] })
  const repo = new Repo()
  onTestFinished(() => repo.shutdown())
  for (const item of ['jam', 'honey']) {
    const handle = repo.import<{ cart: string[] }>(save((await exportDocument(sessions, id))!))
    handle.change((draft) => void draft.cart.push(item))
    await mergeDocument(sessions, id, handle.doc(), { only: ['/cart'] })
  }
  expect((await sessions.get(id))?.data).toEqual({ cart: ['tea', 'jam', 'honey'] })
})
