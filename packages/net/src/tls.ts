/**
 * Loads TLS certificates from PEM files, and creates servers that use them. The files can be reloaded at run time, so
 * that a renewed certificate needs no restart. Without certificates, links and clients use `pre-shared-keys.ts`.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import type { RequestListener, Server, ServerOptions } from 'node:http'
import { createServer as createSecure } from 'node:https'
import { createServer as createTcp, type Server as TcpServer } from 'node:net'
import { createSecureContext, createServer as createTls, type TLSSocket, type Server as TlsServer } from 'node:tls'
import {
  type ErrorCode,
  isUnencryptedRemote,
  messageOf,
  quoted,
  SojournError,
  tryOrUndefined,
} from '@sojourn/core/internal'
import { firstHostOf, isCertificateFor, isForClients } from './certificate.js'
import { loadHttp } from './http-module.js'
import { acceptPlainToo } from './optional-tls.js'
import { checkRuntime, hasPreSharedKeys, mismatchOf } from './pre-shared-keys.js'
import { checkSecrets, type LinkSecrets, secretKeysOf } from './secret-keys.js'
import { readText } from './text-file.js'
import { type DialTarget, type TlsOptions, withTls } from './tls-targets.js'
import { type ListenerTokens, tokenListeningOptions } from './token-keys.js'
import { faultOf } from './websocket-faults.js'

/** Creates a plain or TLS server, with the signature of `http.createServer`. */
export type CreateServer = (options: ServerOptions, handler: RequestListener) => Server

/** The paths of the PEM files of a listener. Links between regions also use them to dial. */
export interface TlsSettings extends LinkSecrets {
  readonly certFile?: string | undefined
  readonly keyFile?: string | undefined
  readonly caFile?: string | undefined
  readonly requireClientCertificate: boolean
  /**
   * True to use only keys from the secrets, and false never to use them. By default, they encrypt every connection to
   * another machine that has no certificate.
   */
  readonly fromSecret?: boolean | undefined
  /** For the listener of clients. Without a certificate, it accepts the keys from these tokens. */
  readonly tokens?: ListenerTokens | undefined
}

/** Node.js's own time limit for a handshake, in milliseconds. */
const DEFAULT_HANDSHAKE_MS = 120_000

/** @param code undefined if the connection was only cut or silent, which says nothing about certificates or keys */
type HandshakeListener = (why: string, code?: ErrorCode) => void

/** The contents of the PEM files. */
export interface PemContents extends TlsOptions {
  readonly cert?: string
  readonly key?: string
  readonly ca?: string
}

/** A mistake in one file. A start only warns of it, but a reload keeps the previous files. */
interface Flaw {
  readonly option: string
  readonly message: string
}

/**
 * The current certificate files of one listener, and the servers that use them.
 *
 * @example
 * const tls = new TlsFiles('clients.tls', { certFile: 'eu.crt', keyFile: 'eu.key', requireClientCertificate: false })
 * const server = tls.createServer({}, (request, response) => response.end('ok'))
 * process.on('SIGHUP', () => tls.reload())
 */
export class TlsFiles {
  readonly #option: string
  readonly #settings: TlsSettings
  readonly #ownHost: string | undefined
  readonly #isDialing: boolean
  readonly #secretKeys: ReturnType<typeof secretKeysOf> | undefined
  /** The options with which a listener accepts pre-shared keys. Undefined if it has a certificate, or no keys. */
  readonly #listenerKeys: ReturnType<typeof tokenListeningOptions> | undefined
  #onHandshakeFailed: HandshakeListener = () => {}
  #onPlainConnection: (address: string) => void = () => {}
  readonly #servers = new Set<TlsServer>()
  #credentials: PemContents
  #flaws: readonly Flaw[]

  /**
   * @param option the option with the files, such as `clients.tls`, for errors
   * @param ownHost the host name that the certificate must have for peers to accept it. Default: any
   * @param isDialing true if the certificate is also presented to servers, as on links. Default: yes
   * @throws INVALID_OPTION if a file is unreadable or invalid, or key, certificate and host do not match
   */
  constructor(option: string, settings: TlsSettings, ownHost?: string, isDialing = true) {
    this.#isDialing = isDialing
    this.#option = option
    this.#settings = settings
    this.#ownHost = ownHost
    const { fromSecret, secret, acceptedSecret, tokens } = settings
    if (fromSecret) checkSecrets(settings, `${option}.fromSecret`)
    this.#secretKeys = secret && fromSecret !== false ? secretKeysOf(secret, acceptedSecret) : undefined
    this.#credentials = this.#read()
    this.#flaws = this.#flawsOf(this.#credentials)
    if (this.#credentials.cert === undefined && hasPreSharedKeys())
      this.#listenerKeys = tokens ? tokenListeningOptions(tokens) : this.#secretKeys?.listening
  }

  get credentials(): PemContents {
    return this.#credentials
  }

  /** Says how to dial another region. Only an address on this machine, or `fromSecret: false`, gives a plain connection. */
  dialTarget(url: string): DialTarget {
    const keys = this.#secretKeys
    if (keys && isUnencryptedRemote(url)) return { url: withTls(url), tls: keys.dialing }
    if (this.#settings.fromSecret) return { url, tls: keys!.dialing }
    return { url, tls: { ...this.#credentials, ...(this.#listenerKeys && keys?.offering) } }
  }

  /** @throws INVALID_OPTION if connections to this address need a key from the secret, which the runtime cannot use */
  checkAddress(url: string | null): void {
    if (this.#secretKeys && url !== null && isUnencryptedRemote(url)) checkRuntime(this.#option)
  }

  /**
   * Returns true if the other processes of the region must dial this one's address with the key from the secret.
   * @throws as {@link checkAddress}
   */
  needsKeyAt(url: string): boolean {
    if (this.#credentials.cert !== undefined) return false
    this.checkAddress(url)
    return this.#secretKeys !== undefined && (this.#settings.fromSecret === true || isUnencryptedRemote(url))
  }

  /** Expiry of the first certificate of the chain, milliseconds since 1970; undefined without one. */
  get expiresAt(): number | undefined {
    const { cert } = this.#credentials
    return cert === undefined ? undefined : Date.parse(new X509Certificate(cert).validTo)
  }

  /**
   * Returns the options for dialing another process of this region, which has the same certificate or keys. Undefined
   * without TLS.
   * @param needsKey that process's result of {@link needsKeyAt}
   */
  siblingDialOptions(needsKey: boolean): TlsOptions | undefined {
    const { cert } = this.#credentials
    if (cert === undefined) return needsKey || this.#settings.fromSecret ? this.#secretKeys?.dialing : undefined
    const servername = firstHostOf(new X509Certificate(cert))
    return { ...this.#credentials, ...(servername !== undefined && { servername }) }
  }

  /** Describes the problems of the files in use that do not prevent a start. */
  get warning(): string | undefined {
    return this.#flaws.map(({ message }) => message).join('. ') || undefined
  }

  /** Finds the mistakes that Node.js accepts in silence, although they make handshakes fail. */
  #flawsOf({ cert, key, ca }: PemContents): Flaw[] {
    const flaws: Flaw[] = []
    const addFlaw = (file: string, problem: string) =>
      flaws.push({ option: `${this.#option}.${file}`, message: `${this.#option}.${file}: ${problem}` })
    const certificate = cert === undefined ? undefined : new X509Certificate(cert)
    // Public authorities have dropped the usage clientAuth, so a renewal could break all links.
    if (certificate && this.#isDialing && this.#settings.requireClientCertificate && !isForClients(certificate))
      addFlaw(
        'certFile',
        'this certificate has only the extended key usage serverAuth. Links with requireClientCertificate need clientAuth, too. Use a private authority, because public ones no longer issue such certificates',
      )
    // OpenSSL compares a key only with a certificate of the same type, such as RSA.
    if (certificate && key !== undefined && !certificate.checkPrivateKey(createPrivateKey(key)))
      addFlaw('keyFile', 'this key does not belong to the certificate in certFile. Replace both files together')
    if (ca !== undefined && !hasCertificate(ca))
      addFlaw('caFile', 'no certificate can be read from this file. It must be complete PEM, without indentation')
    return flaws
  }

  /** Sets the listener for failed handshakes. Anybody can cause these, so it may be called often. */
  onHandshakeFailed(listener: HandshakeListener): void {
    this.#onHandshakeFailed = listener
  }

  /** Sets the listener for connections without TLS to a port that also accepts keys. It gets the remote address. */
  onPlainConnection(listener: (address: string) => void): void {
    this.#onPlainConnection = listener
  }

  /** Creates an HTTPS server, or a plain HTTP server without a certificate or keys. */
  readonly createServer: CreateServer = (options, handler) => {
    if (!this.#isSecure) return loadHttp().createServer(options, handler)
    const handshakeTimeout = options.headersTimeout ?? DEFAULT_HANDSHAKE_MS
    const server = this.#trackServer(createSecure({ ...options, ...this.#serverOptions, handshakeTimeout }, handler))
    if (!this.#listenerKeys || this.#settings.fromSecret) return server
    return acceptPlainToo(server, handshakeTimeout, (address) => this.#onPlainConnection(address))
  }

  /** Like `createServer`, for protocols other than HTTP. A client that has half-closed still receives its replies. */
  createStreamServer(handshakeTimeout: number): TcpServer {
    const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000, allowHalfOpen: true }
    if (!this.#isSecure) return createTcp(options)
    const server = this.#trackServer(createTls({ ...options, ...this.#serverOptions, handshakeTimeout }))
    return server.on('tlsClientError', (_, socket) => socket.destroy())
  }

  get #isSecure(): boolean {
    return this.#credentials.cert !== undefined || this.#listenerKeys !== undefined
  }

  get #serverOptions() {
    const isMutual = this.#settings.requireClientCertificate
    return this.#listenerKeys ?? { ...this.#credentials, requestCert: isMutual, rejectUnauthorized: isMutual }
  }

  #trackServer<S extends TlsServer>(server: S): S {
    this.#servers.add(server)
    server.on('tlsClientError', (error: Error & { readonly code?: string }, socket: TLSSocket) => {
      // The reason for a refused certificate is only on the socket; the error itself says "connection reset".
      const refusalReason = socket.authorizationError as unknown as string | null | undefined
      const mismatch = mismatchOf(error, this.#listenerKeys)
      if (mismatch) this.#onHandshakeFailed(messageOf(mismatch), mismatch.code)
      else if (refusalReason)
        this.#onHandshakeFailed(`the certificate of the other side was refused: ${refusalReason}`, 'LINK_TLS')
      else this.#onHandshakeFailed(handshakeFault(error), faultOf(error) === 'tls' ? 'LINK_TLS' : undefined)
    })
    server.once('close', () => this.#servers.delete(server))
    return server
  }

  /**
   * Reads the files again, for new connections. Returns true if they have changed.
   * @throws INVALID_OPTION, in which case the previous certificates stay in use
   */
  reload(): boolean {
    const credentials = this.#read()
    if (JSON.stringify(credentials) === JSON.stringify(this.#credentials)) return false
    // Refuse only a new flaw. If the current files have it too, nothing gets worse.
    const flaws = this.#flawsOf(credentials)
    const newFlaw =
      flaws.find(({ option }) => !this.#flaws.some((known) => known.option === option)) ??
      this.#lostAuthority(credentials)
    if (newFlaw) throw new SojournError('INVALID_OPTION', newFlaw.message, { option: newFlaw.option })
    this.#flaws = flaws
    this.#credentials = credentials
    // A listener with keys uses no file. A new context would lose its cipher suite.
    if (!this.#listenerKeys) for (const server of this.#servers) server.setSecureContext(credentials)
    return true
  }

  /** Finds damage further down in a bundle. It is harmless as long as all current authorities can still be read. */
  #lostAuthority({ ca = '' }: PemContents): Flaw | undefined {
    const readable = fingerprintsIn(ca)
    const listedCount = ca.replace(/^\s*#.*/gm, '').split(CERTIFICATE_START).length - 1
    if (readable.length >= listedCount) return undefined
    if (fingerprintsIn(this.#credentials.ca ?? '').every((each) => readable.includes(each))) return undefined
    const option = `${this.#option}.caFile`
    const message = `${option}: only ${readable.length} of its ${listedCount} certificates can be read. Each must be complete PEM, begin on a new line, and have no indentation`
    return { option, message }
  }

  #read(): PemContents {
    const option = this.#option
    const readPem = (name: 'certFile' | 'keyFile' | 'caFile') => {
      const path = this.#settings[name]
      return path === undefined ? undefined : readText(path, `${option}.${name}`)
    }
    const cert = readPem('certFile')
    const key = readPem('keyFile')
    const ca = readPem('caFile')
    const credentials = {
      ...(cert !== undefined && { cert }),
      ...(key !== undefined && { key }),
      ...(ca !== undefined && { ca }),
    }
    try {
      // Node.js ignores an empty string, so the listener would run without a key.
      for (const [name, pem] of Object.entries(credentials))
        if (!pem.includes('-----BEGIN')) throw new SojournError('INVALID_OPTION', `${name} is not PEM`)
      // These two calls throw if the files are invalid or do not match.
      createSecureContext(credentials)
      if (cert !== undefined) new X509Certificate(cert)
    } catch (cause) {
      throw new SojournError(
        'INVALID_OPTION',
        `${option}: the certificate, key and authorities in the files are not PEM or do not match (${(cause as Error).message})`,
        { option, cause },
      )
    }
    this.#checkHost(cert)
    return credentials
  }

  #checkHost(cert: string | undefined): void {
    const host = this.#ownHost
    if (host === undefined || (cert !== undefined && isCertificateFor(new X509Certificate(cert), host))) return
    throw new SojournError(
      'INVALID_OPTION',
      `${this.#option}.certFile: the certificate is not for ${quoted(host)}, and peers would refuse it. Give one that has this name as a subject alternative name`,
      { option: `${this.#option}.certFile` },
    )
  }
}

const CERTIFICATE_START = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----/

/** Identifies the certificates that Node.js reads from a bundle. It stops at the first damaged one. */
const fingerprintsIn = (bundle: string): string[] => {
  const blocks = bundle.split(/^\uFEFF?(?=-----BEGIN)/m).filter((block) => block.search(CERTIFICATE_START) === 0)
  const fingerprints = []
  for (const block of blocks) {
    if (!hasCertificate(block)) break
    fingerprints.push(new X509Certificate(block).fingerprint256)
  }
  return fingerprints
}

const hasCertificate = (pem: string): boolean => tryOrUndefined(() => new X509Certificate(pem)) !== undefined

/** Prefers Node.js's error code, because OpenSSL's message contains numbers that differ each time. */
const handshakeFault = ({ code, message }: Error & { readonly code?: string }): string =>
  code === 'ECONNRESET' ? 'the other side ended the handshake' : (code ?? message)
