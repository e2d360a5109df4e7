/** Runs the replica's conflict tests in Chromium, where the demo page runs the replica. */
import { describe, expect, it } from 'vitest'
import { PAIRS } from '#support/documents/conflicts.js'
import { hasChromium, useChromium } from '#support/pages/chromium.js'
import { bundled } from '#support/pages/page-bundle.js'
import { servePages } from '#support/pages/page-server.js'

describe.runIf(hasChromium)("the demo's replica in a browser", () => {
  const open = useChromium()

  it("the demo's replica passes all tests of the conflict matrix in a browser", async () => {
    const page = await open(`${await servePages()}/demo/`, {
      prepare: (page) => page.route('**/*.js', (route) => route.fulfill({ contentType: 'text/javascript', body: '' })),
    })
    await page.evaluate(await bundled('packages/replica/test/simulation/conflict-matrix.ci.test.ts'))
    // Skip the test that compares a page of the manual, because a browser cannot read files.
    const titles = (await page.evaluate<string[]>('Object.keys(tests)')).filter((title) => !title.includes('docs/'))
    expect(titles.length).toBeGreaterThan(PAIRS.length)
    for (const title of titles)
      await expect(page.evaluate(`tests[${JSON.stringify(title)}]()`), title).resolves.toBeUndefined()
  }, 900_000)
})
