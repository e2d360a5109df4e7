/** Converts a Set-Cookie header for Next.js and SvelteKit, which write the header themselves. */

export const parseSetCookie = (header: string) => {
  const [pair = '', ...attributes] = header.split('; ')
  const [name = '', value = ''] = pair.split('=')
  const attributesByName = Object.fromEntries(attributes.map((attribute) => attribute.split('=')))
  const { Domain: domain, Path: path, 'Max-Age': maxAge, SameSite: sameSite } = attributesByName
  const flags = { httpOnly: true, secure: 'Secure' in attributesByName, partitioned: 'Partitioned' in attributesByName }
  return { name, value, domain, path, maxAge: Number(maxAge), sameSite: sameSite.toLowerCase(), ...flags }
}
