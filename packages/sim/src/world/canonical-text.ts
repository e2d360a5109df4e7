/** Converts a session to canonical text, so that checkers can compare a client's answer with the server's. */

/** Sorts keys, so that equal sessions give equal text. */
export const canonicalText = ({ data, expiresAt }: { readonly data: object; readonly expiresAt: number }): string =>
  `${expiresAt} ${JSON.stringify(withSortedKeys(data))}`

const withSortedKeys = (value: unknown): unknown =>
  typeof value === 'object' && value !== null
    ? Object.fromEntries(
        Object.entries(value)
          .sort(([a], [b]) => (a < b ? -1 : 1))
          .map(([name, part]) => [name, withSortedKeys(part)]),
      )
    : value
