import { handle } from '../../hooks.server.js'

export const GET = async () => new Response(null, { status: (await handle.sessions()).health().isHealthy ? 200 : 503 })
