/**
 * Since version 11.2, @fastify/session keeps a session's key at a login, and gives it a new *generation* instead. Its
 * cookie names both, and opens the session only in that generation.
 */
const ID_PREFIX = '@fastify/session:v1.'
const METADATA = '__fastifySessionMetadata'

/** Returns the store's key and the generation that a cookie's id names. Any other id is both. */
const partsOf = (id: string): readonly [key: string, generation: string] => {
  try {
    const parts: unknown =
      id.startsWith(ID_PREFIX) && JSON.parse(Buffer.from(id.slice(ID_PREFIX.length), 'base64url').toString())
    return Array.isArray(parts) ? [String(parts[0]), String(parts[1])] : [id, id]
  } catch {
    return [id, id]
  }
}

/** Reads a session of the previous store. Undefined if a login has replaced the generation that the id names. */
export const readGeneration = async (
  id: string,
  read: (key: string) => Promise<object | null | undefined>,
): Promise<object | null | undefined> => {
  const [key, generation] = partsOf(id)
  const session = await read(key)
  if (!session || !(METADATA in session)) return key === generation ? session : undefined
  const { [METADATA]: metadata, ...data } = session as { [METADATA]?: { generation?: unknown } }
  return metadata?.generation === generation ? data : undefined
}
