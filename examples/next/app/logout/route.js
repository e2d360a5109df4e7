import { getSession } from '../../sessions.js'

export const POST = async () => {
  await (await getSession()).destroy()
  return new Response(null, { status: 303, headers: { location: '/' } })
}
