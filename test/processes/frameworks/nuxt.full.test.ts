/** A built Nuxt app with the files of the manual's page. With Nitro 3, Nuxt adapts the events that it passes on. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { emptyProject, startProject } from '#support/adapters/project.js'
import { writeFiles } from '#support/files.js'
import { frameworkFiles } from '#support/pages/framework-files.js'
import { output } from '#support/processes/program.js'

/** Nuxt uses Nitro 3 if the app depends on `nitro`. */
const dependencies = { nuxt: '4.7.1', nitro: '3.0.26123000' }
const project = await emptyProject('nuxt-nitro-3', dependencies)

const MIDDLEWARE = 'server/middleware/session.ts'
const VERSION_5 = { future: { compatibilityVersion: 5 } }

const APP = {
  'server/routes/visit.ts': `export default ({ context: { session } }) =>
  session.user ? \`\${session.user} \${(session.visits = (session.visits ?? 0) + 1)}\` : 'nobody'`,
  'app/app.vue': `<script setup>const { data } = await useFetch('/visit')</script><template><p>[{{ data }}]</p></template>`,
}

describe.skipIf(!project)('[README-1] Nuxt with Nitro 3', () => {
  it.each([
    ["the page's files", {}, 'h3', 'middleware'],
    ['compatibility version 5', VERSION_5, 'nuxt/server', 'middleware'],
    ['a wrapped middleware', {}, 'h3', 'defineEventHandler(middleware)'],
  ])(
    'with %s, a user logs in, and useFetch has their session',
    { timeout: 300_000 },
    async (_, config, from, exported) => {
      const page = frameworkFiles('Nuxt and Nitro')
      const login = `${page['server/routes/login.ts']}`
      await writeFiles(project!, {
        ...APP,
        [MIDDLEWARE]: `${exported === 'middleware' ? '' : `import { defineEventHandler } from '${from}'`}
${page[MIDDLEWARE]}`.replace('export default middleware', `export default ${exported}`),
        'server/routes/login.ts': login
          .replace("from 'h3'", `from '${from}'`)
          .replace('event.method', 'event.req.method'),
        'nuxt.config.ts': `export default ${JSON.stringify({ compatibilityDate: '2026-12-01', telemetry: false, ...config })}`,
        'package.json': JSON.stringify({
          type: 'module',
          scripts: { build: 'nuxt build', start: 'node .output/server/index.mjs' },
          dependencies,
        }),
      })
      await output('npm', ['run', 'build'], { cwd: project! })
      const { url, stop } = await startProject(project!, {
        SOJOURN_SECRET: 'the-secret-of-the-tests-at-its-full-length',
        NODE_ENV: 'production',
        SOJOURN_LOCATION: `${project}/sessions`,
      })
      onTestFinished(stop)
      const browser = new Browser()
      const shown = async () => /<p>\[(.*?)\]/.exec(await (await browser.request('GET', url)).text())?.[1]
      expect(await shown()).toBe('nobody')
      expect(await browser.json('POST', `${url}/login`, { username: 'ada' })).toEqual({ user: 'ada' })
      expect([await shown(), await shown()]).toEqual(['ada 1', 'ada 2'])
    },
  )
})
