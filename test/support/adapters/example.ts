/** The examples for frameworks that must be installed. */
import { describe, it, onTestFinished } from 'vitest'
import type { Versions } from '../installs/frameworks.js'
import { hasChromium, useChromium } from '../pages/chromium.js'
import { goShopping, goShoppingPlainly } from '../pages/shopping.js'
import { buildProject, startProject } from './project.js'
import { describeRestart, withCloseReport } from './restart.js'

/** @param versions those of the framework */
export const describeExample = async (name: 'next' | 'sveltekit', versions: Versions): Promise<void> => {
  const folder = `examples/${name}` as const
  const project = await buildProject(folder, { ...versions, pg: '8.23.1' }, withCloseReport(folder))
  describeRestart(folder, project)
  describe.skipIf(!project || !hasChromium)('the example in a browser', () => {
    const open = useChromium()

    it(`[EXAMPLE-1] ${folder} is a shop with a cart, logins and devices`, { timeout: 300_000 }, async () => {
      const { url, stop } = await startProject(project!)
      onTestFinished(stop)
      await goShopping(open, url)
      await goShoppingPlainly(open, url)
    })
  })
}
