/** The apps that result from the sections of the frameworks' page. */
import { filesOf } from './snippets.js'

/** The route `/login` for each section that shows none. It uses the session as that section says. */
const LOGIN_ROUTES: { readonly [section: string]: Record<string, string> } = {
  'React Router': {
    'app/login.ts': `import type { ActionFunctionArgs, LoaderFunctionArgs } from 'react-router'
import { sessionContext } from './session.server'

export const loader = ({ context }: LoaderFunctionArgs) => Response.json({ user: context.get(sessionContext).user ?? null })

export const action = async ({ request, context }: ActionFunctionArgs) => {
  const session = context.get(sessionContext)
  if (session.user) await session.regenerate()
  session.user = (await request.json()).username
  return Response.json({ user: session.user })
}
`,
    'app/routes.ts': `export default [{ path: 'login', file: 'login.ts' }]
`,
  },
  SvelteKit: {
    'src/routes/login/+server.ts': `import type { RequestHandler } from '@sveltejs/kit'

export const GET: RequestHandler = ({ locals }) => Response.json({ user: locals.session.user ?? null })

export const POST: RequestHandler = async ({ request, locals }) => {
  if (locals.session.user) await locals.session.regenerate()
  locals.session.user = (await request.json()).username
  return Response.json({ user: locals.session.user })
}
`,
  },
  'Nuxt and Nitro': {
    'server/routes/login.ts': `import { defineEventHandler, readBody } from 'h3'

export default defineEventHandler(async (event) => {
  const { session } = event.context
  if (event.method === 'POST') {
    if (session.user) await session.regenerate()
    session.user = (await readBody(event)).username
  }
  return { user: session.user ?? null }
})
`,
  },
  'Astro and unstorage': {
    'src/pages/login.ts': `import type { APIRoute } from 'astro'

export const ALL: APIRoute = async ({ request, session }) => {
  if (request.method === 'POST') {
    if (await session?.has('user')) session?.destroy()
    await session?.regenerate()
    session?.set('user', (await request.json()).username)
  }
  return Response.json({ user: (await session?.get('user')) ?? null })
}
`,
  },
}

/** The files of a section, with a route that logs a user in. */
export const frameworkFiles = (section: string): Record<string, string> => ({
  ...filesOf('docs/guide/frameworks.md', section),
  ...LOGIN_ROUTES[section],
})
