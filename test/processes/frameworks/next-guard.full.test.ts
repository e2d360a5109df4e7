/** The route guard of docs/guide/frameworks.md, in the development server of Next.js with Turbopack. */
import { expect, it, onTestFinished } from 'vitest'
import { buildProject, startProject } from '#support/adapters/project.js'
import { snippetsOfPage } from '#support/pages/snippets.js'

const { code: typedGuard } = snippetsOfPage('docs/guide/frameworks.md').find(({ code }) =>
  code.includes('function guard'),
)!
/** The example into which it goes is JavaScript. */
const guard = typedGuard.replace(/type NextRequest, |: NextRequest/g, '')

const FILES = {
  'package.json': JSON.stringify({ type: 'module', scripts: { start: 'next dev --turbopack --hostname localhost' } }),
  '.env': 'SOJOURN_SECRET=the-secret-of-the-tests-at-its-full-length',
  // Version 15 has neither `refresh` nor `cacheComponents`.
  'app/page.js': 'export default () => null',
  'next.config.js': "export default { serverExternalPackages: ['sojourn', 'prom-client'] }",
  'app/[path]/route.js': `import { getSession } from '../../sessions.js'
export const GET = () => new Response('account')
export const POST = async () => {
  const session = await getSession()
  session.user = 'ada'
  await session.save()
  return new Response()
}`,
}

const VERSIONS = {
  '15.5.31': { 'middleware.js': guard },
  '16.5.3': { 'proxy.js': guard.replace(/^export const config.*$/m, '') },
}

for (const [next, files] of Object.entries(VERSIONS)) {
  const project = await buildProject(
    'examples/next',
    { next, react: '19.3.1', 'react-dom': '19.3.1' },
    { ...FILES, ...files },
  )

  it.skipIf(!project)(
    `[README-1] the manual's route guard lets only logged-in users through in Next.js ${next}`,
    async () => {
      const { url, stop } = await startProject(project!)
      onTestFinished(stop)
      const statusOf = async (cookie = '') =>
        (await fetch(`${url}/account`, { headers: { cookie }, redirect: 'manual' })).status
      expect(await statusOf()).toBe(307)
      const login = await fetch(`${url}/log-in`, { method: 'POST' })
      expect(await statusOf(login.headers.getSetCookie().at(-1)?.split(';')[0])).toBe(200)
    },
  )
}
