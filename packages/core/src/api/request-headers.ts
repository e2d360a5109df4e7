/** Reads a request header, whether the headers come from Node.js, the Fetch standard or a cloud function. */

/** Headers of Node.js, of the Fetch standard, or of cloud functions, whose names may be in any case. */
export type RequestHeaders =
  | { get(name: string): string | null }
  | { readonly [name: string]: string | readonly string[] | undefined }

/** Returns a header by its lower-case name. Repeated headers are joined, as HTTP specifies. */
export const headerOf = (headers: RequestHeaders, name: string, separator = ', '): string | undefined => {
  if (typeof headers.get === 'function') return headers.get(name) ?? undefined
  const fields = headers as { readonly [name: string]: string | readonly string[] | undefined }
  const value = fields[name] ?? fields[Object.keys(fields).find((key) => key.toLowerCase() === name) ?? name]
  return Array.isArray(value) ? value.join(separator) : (value as string | undefined)
}
