import { connection } from 'next/server'
import { sessions } from '../../sessions.js'

export const GET = async () => {
  await connection() // keeps the build from running this route
  return new Response(null, { status: (await sessions()).health().isHealthy ? 200 : 503 })
}
