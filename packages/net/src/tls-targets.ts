/** The address and the TLS options with which a connection is dialed. */

/** Certificates of a dialed connection, as in Node's `tls.connect`. */
export interface TlsOptions {
  /** Trusted authorities. Default: those that Node.js trusts. */
  readonly ca?: string | Buffer | readonly (string | Buffer)[]
  readonly cert?: string | Buffer
  readonly key?: string | Buffer
  /** The name in the server's certificate, if it differs from the address. */
  readonly servername?: string
}

export interface DialTarget {
  readonly url: string
  readonly tls: TlsOptions
}

/** Turns a `ws://` address into the `wss://` address with the same port. */
export const withTls = (url: string): string => {
  const target = new URL(url)
  const port = target.port || '80'
  target.protocol = 'wss:'
  target.port = port
  return target.href
}
