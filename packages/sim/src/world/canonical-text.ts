/** Converts a session to canonical text, so that checkers can compare a client's answer with the server's. */

/** The text includes the order of keys, which is the same wherever a state is read. */
export const canonicalText = ({ data, expiresAt }: { readonly data: object; readonly expiresAt: number }): string =>
  `${expiresAt} ${JSON.stringify(data)}`
