/** Converts a Set-Cookie header for Next.js and SvelteKit, which write the header themselves. */

export const parseSetCookie = (header: string) => {
  const [pair = '', ...attributes] = header.split('; ')
  const [name = '', value = ''] = pair.split('=')
  const attributesByName = Object.fromEntries(attributes.map((attribute) => attribute.split('=')))
  const { Domain: domain, Path: path, 'Max-Age': maxAge, SameSite: sameSite } = attributesByName
  const flags = { httpOnly: true, secure: 'Secure' in attributesByName, partitioned: 'Partitioned' in attributesByName }
  const lifetime = maxAge === undefined ? {} : { maxAge: Number(maxAge) }
  return { name, value, domain, path, ...lifetime, sameSite: sameSite.toLowerCase(), ...flags }
}
