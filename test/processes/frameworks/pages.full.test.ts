/**
 * Follows the manual for the frameworks that must be installed: the files of each section go unchanged into an empty
 * project, and the secret only into `.env`.
 */
import { describe, expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { emptyProject, startProject } from '#support/adapters/project.js'
import { type Files, writeFiles } from '#support/files.js'
import type { Versions } from '#support/installs/frameworks.js'
import { compileAsNewProject } from '#support/pages/compiled.js'
import { frameworkFiles } from '#support/pages/framework-files.js'
import { until } from '#support/until.js'

interface Scaffold {
  /** The framework's heading in the manual. */
  readonly section: string
  readonly versions: Versions
  readonly start: string
  /** The files that the framework's generator would write. */
  readonly files?: Files
}

/** These frameworks bundle, so their imports have no endings. */
const BUNDLER = ['--module', 'esnext', '--moduleResolution', 'bundler']

const SCAFFOLDS: Record<string, Scaffold> = {
  sveltekit: {
    section: 'SvelteKit',
    versions: {
      '@sveltejs/kit': '3.7.1',
      '@sveltejs/vite-plugin-svelte': '7',
      svelte: '5',
      vite: '8',
      typescript: '6',
    },
    start: 'vite dev --port $PORT',
    files: {
      'vite.config.js': "import { sveltekit } from '@sveltejs/kit/vite'\nexport default { plugins: [sveltekit()] }",
      'src/app.html': '<head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body>',
    },
  },
  next: {
    section: 'Next.js',
    versions: { next: '16.5.3', react: '19.3.1', 'react-dom': '19.3.1', '@types/react': '19.2.0', typescript: '6' },
    start: 'next dev --hostname localhost',
  },
  'react-router': {
    section: 'React Router',
    versions: {
      'react-router': '8.5.5',
      '@react-router/dev': '8.5.5',
      '@react-router/node': '8.5.5',
      isbot: '5',
      vite: '8',
      react: '19',
      'react-dom': '19',
      '@types/react': '19',
    },
    start: 'react-router dev --port $PORT',
    files: {
      'vite.config.js':
        "import { reactRouter } from '@react-router/dev/vite'\nexport default { plugins: [reactRouter()] }",
    },
  },
  astro: { section: 'Astro and unstorage', versions: { astro: '7.5.8' }, start: 'astro dev --port $PORT' },
  'better-auth': {
    section: 'Better Auth',
    versions: { 'better-auth': '1.7.33' },
    start: 'BETTER_AUTH_URL=http://localhost:$PORT node --env-file=.env server.js',
    files: {
      'server.js': `import { createServer } from 'node:http'
import { toNodeHandler } from 'better-auth/node'
import { auth } from './auth.ts'
createServer(toNodeHandler(auth)).listen(process.env.PORT, process.env.HOST)`,
    },
  },
  nuxt: {
    section: 'Nuxt and Nitro',
    versions: { nuxt: '4' },
    start: 'nuxt dev --no-fork',
    files: { 'nuxt.config.ts': "export default { compatibilityDate: '2026-01-01', devtools: { enabled: false } }" },
  },
}

const expectLogin = async (url: string): Promise<void> => {
  const browser = new Browser()
  const login = `${url}/login`
  // Nuxt listens before it has built the app, and may reset connections meanwhile.
  await until(
    () =>
      fetch(login).then(
        ({ status }) => status !== 503,
        () => false,
      ),
    'the build',
  )
  expect(await browser.json('GET', login)).toEqual({ user: null })
  expect(await browser.json('POST', login, { username: 'ada' })).toEqual({ user: 'ada' })
  const old = browser.copy()
  await browser.json('POST', login, { username: 'bob' })
  expect(await browser.json('GET', login)).toEqual({ user: 'bob' })
  expect(await old.json('GET', login)).toEqual({ user: null })
}

const expectSignUp = async (url: string): Promise<void> => {
  const browser = new Browser()
  const user = { name: 'Ada', email: 'ada@example.net' }
  await browser.request('POST', `${url}/api/auth/sign-up/email`, { ...user, password: 'long enough' }, { origin: url })
  expect(await browser.json('GET', `${url}/api/auth/get-session`)).toMatchObject({ user })
  await browser.copy().request('POST', `${url}/api/auth/sign-out`, {}, { origin: url })
  expect(await browser.json('GET', `${url}/api/auth/get-session`)).toBeNull()
}

for (const [name, { section, versions, start, files }] of Object.entries(SCAFFOLDS)) {
  const project = await emptyProject(`${name}-page`, versions)

  describe.skipIf(!project)(`the manual's section ${section}`, () => {
    it('[README-1] its files log a user in, with the secret from .env', { timeout: 300_000 }, async () => {
      await writeFiles(project!, {
        ...files,
        ...frameworkFiles(section),
        'package.json': JSON.stringify({ type: 'module', scripts: { start }, dependencies: versions }),
        '.env': 'SOJOURN_SECRET=the-secret-of-the-tests-at-its-full-length\n',
      })
      const { url, stop } = await startProject(project!)
      onTestFinished(stop)
      await (name === 'better-auth' ? expectSignUp(url) : expectLogin(url))
    })

    it('[README-2] its files compile against the tarball with the settings of tsc --init', async () => {
      expect((await compileAsNewProject(project!, frameworkFiles(section), ...BUNDLER)).errors).toBe('')
    })
  })
}
