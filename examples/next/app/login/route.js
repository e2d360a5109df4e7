import { getSession } from '../../sessions.js'

export const POST = async (request) => {
  const user = new URLSearchParams(await request.text()).get('user')?.trim()
  if (!user || user.length > 40) return new Response('Enter a name of up to 40 characters.', { status: 400 })
  // Check the password here: this shop believes everybody.

  const session = await getSession()
  // A visitor keeps the cart, but a second user must not get that of the first.
  if (session.user && session.user !== user) await session.regenerate()
  session.user = user
  await session.save()
  return new Response(null, { status: 303, headers: { location: '/' } })
}
