/** The pages of the Astro shop. Each shows the user whom its request has found. */
export const ALL = async ({ session, params: { route, value } }) => {
  const user = await session.get('user')
  if (route === 'logout') session.destroy()
  else if (route === 'login' || route === 'callback') {
    await session.regenerate()
    session.set('user', value)
  } else if (route !== 'page') session.set(route, value)
  return Response.json({ user })
}
