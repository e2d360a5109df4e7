/** The examples for frameworks that must be installed. Each has a page with a form that adds to the cart. */
import { describe, expect, it } from 'vitest'
import { buildProject, startProject, type Versions } from './project.js'
import { describeRestart, withCloseReport } from './restart.js'

/** @param versions those of the framework */
export const describeExample = async (folder: string, versions: Versions, { restarts = false } = {}): Promise<void> => {
  const project = await buildProject(
    `examples/${folder}`,
    { ...versions, ...(restarts && { pg: '8.23.1' }) },
    restarts ? withCloseReport(folder) : {},
  )
  if (restarts) describeRestart(folder, project)
  describe.skipIf(!project)(`[EXAMPLE-1] examples/${folder}`, () => {
    it('the example shows on the next page what its form added', async () => {
      const { url, stop } = await startProject(project!)
      try {
        const page = await (await fetch(url)).text()
        const body = new FormData()
        for (const [, name] of page.matchAll(/<input type="hidden" name="([^"]+)"/g)) body.set(name!, '')
        body.set('item', 'tea')
        const [, action = ''] = /<form[^>]* action="([^"]*)"/.exec(page) ?? []
        const added = await fetch(new URL(action, url), { method: 'POST', headers: { origin: url }, body })
        const cookie = added.headers.getSetCookie().map((each) => each.split(';')[0])
        expect(await (await fetch(url, { headers: { cookie: cookie.join('; ') } })).text()).toContain('tea')
      } finally {
        await stop()
      }
    })
  })
}
