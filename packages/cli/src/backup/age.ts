/**
 * Encrypts and decrypts backups as streams in the `age` format. A backup is encrypted to recipients (public keys), and
 * only their identities (private keys) can decrypt it, so the machine that takes backups needs no secret.
 */
import { SojournError } from '@sojourn/core/internal'
import { readText } from '@sojourn/net'
import { keyRefused } from '@sojourn/store/keys'
import type { Decrypter } from 'age-encryption'
import { usageError } from '../flags/flags.js'

type Bytes = AsyncIterable<Uint8Array>

/** The start of every `age` file that is not armored. */
const MAGIC = Buffer.from('age-encryption.org/v1\n')
/** The start of an armored file, which is text and cannot be decrypted as a stream. */
const ARMOR = Buffer.from('-----BEGIN AGE ')
/** A recipient takes about 150 bytes of the header, a post-quantum one about 1,700. */
const MAX_HEADER_BYTES = 1024 * 1024

/** Loads the library on demand, so that other commands start faster. */
const loadAge = () => import('age-encryption')

/** Reads the lines of a key file with their line numbers, without comments and empty lines. */
const readKeyLines = (path: string, flag: string): { readonly line: string; readonly number: number }[] =>
  readText(path, flag)
    .split(/\r?\n/)
    .map((line, index) => ({ line: line.trim(), number: index + 1 }))
    .filter(({ line }) => line !== '' && !line.startsWith('#'))

/** Builds an error that quotes neither the value nor the library's error, because either may contain an identity. */
const keyFlagError = (flag: string, where: string, allowed: string): SojournError =>
  usageError(flag.slice(2), `${flag}: ${where}. Give ${allowed}`)

const RECIPIENT_HINT = 'public keys of age, such as age1…, which `age-keygen` shows'
const IDENTITY_HINT = 'a file of age identities (AGE-SECRET-KEY-1…), which `age-keygen` writes'

interface RecipientKey {
  readonly key: string
  readonly flag: string
  /** Where the key was given, for error messages: `value 2`, or a line of a file. */
  readonly where: string
}

/** Matches `age1pq1…`, and `age1tagpq1…` for hardware keys. */
const isPostQuantum = ({ key }: RecipientKey): boolean => /^age1(tag)?pq1/.test(key)

/**
 * Rejects a mix of post-quantum and classic keys, because a file is only as safe as its weakest recipient. The `age`
 * command does the same, but the library does not.
 * @throws INVALID_OPTION
 */
const refuseMixedKeyTypes = (publicKeys: readonly RecipientKey[]): void => {
  const postQuantum = publicKeys.find(isPostQuantum)
  const classic = publicKeys.find((key) => !isPostQuantum(key))
  if (postQuantum && classic)
    throw keyFlagError(
      classic.flag,
      `${postQuantum.where} of ${postQuantum.flag} is a post-quantum key (age1pq1…), and ${classic.where} of ${classic.flag} is a classic one (age1…). ` +
        'One file cannot have both: a quantum computer would open it by the classic key',
      'keys of one kind, or take a backup for each kind',
    )
}

/** The public keys to which a backup is encrypted. */
export interface AgeRecipients {
  readonly count: number
  /** Encrypts a stream in chunks of 64 KiB, with backpressure. */
  encrypt(stream: Bytes): Bytes
}

/**
 * Validates and loads the recipients.
 * @param keys public keys, `age1…`
 * @param files files with one such key per line; `#` starts a comment line
 * @returns undefined if neither is given
 * @throws INVALID_OPTION
 */
export const loadRecipients = async (
  keys: readonly string[] = [],
  files: readonly string[] = [],
): Promise<AgeRecipients | undefined> => {
  if (keys.length + files.length === 0) return undefined
  const { Encrypter } = await loadAge()
  const encrypter = new Encrypter()
  const publicKeys = keys.map((key, index) => ({ key, flag: '--age-recipient', where: `value ${index + 1}` }))
  for (const file of files) {
    const flag = '--age-recipients-file'
    const lines = readKeyLines(file, flag)
    if (lines.length === 0) throw keyFlagError(flag, `${file} holds no key`, RECIPIENT_HINT)
    publicKeys.push(...lines.map(({ line, number }) => ({ key: line, flag, where: `line ${number} of ${file}` })))
  }
  refuseMixedKeyTypes(publicKeys)
  for (const { key, flag, where } of publicKeys)
    try {
      // The library detects some invalid keys only when it encrypts with them.
      const probe = new Encrypter()
      probe.addRecipient(key)
      await probe.encrypt(new Uint8Array())
      encrypter.addRecipient(key)
    } catch {
      throw keyFlagError(flag, `${where} is not a public key of age`, RECIPIENT_HINT)
    }
  return {
    count: publicKeys.length,
    async *encrypt(stream) {
      yield* await encrypter.encrypt(ReadableStream.from(stream))
    },
  }
}

/** The private keys with which a backup can be decrypted. */
export type AgeIdentities = Decrypter

/**
 * Validates and loads the identities.
 * @param files files with one identity per line; `#` starts a comment line
 * @returns undefined if no file is given
 * @throws INVALID_OPTION, with a message that shows no identity
 */
export const loadIdentities = async (files: readonly string[] = []): Promise<AgeIdentities | undefined> => {
  if (files.length === 0) return undefined
  const { Decrypter } = await loadAge()
  const decrypter = new Decrypter()
  const flag = '--age-identity'
  for (const file of files) {
    const lines = readKeyLines(file, flag)
    if (lines.length === 0) throw keyFlagError(flag, `${file} holds no identity`, IDENTITY_HINT)
    for (const { line, number } of lines)
      try {
        decrypter.addIdentity(line)
      } catch {
        throw keyFlagError(flag, `line ${number} of ${file} is not an identity`, IDENTITY_HINT)
      }
  }
  // The library tries this dummy identity last, when no real one has matched. It exists to throw a clear error.
  decrypter.addIdentity({
    unwrapFileKey: () => {
      throw keyRefused(
        `the backup is encrypted to other age recipients than the identities in ${files.join(', ')}. Give --age-identity ${IDENTITY_HINT}`,
      )
    },
  })
  return decrypter
}

/**
 * Decrypts a stream, and yields each chunk once it is authenticated.
 * @throws STORE_CORRUPT, ENCRYPTION_KEY, and the errors of the stream
 */
const decrypt = async function* (stream: Bytes, identities: AgeIdentities): AsyncGenerator<Uint8Array> {
  // Remember an error of the input, to tell it from the library's errors, which mean that the file is damaged.
  let sourceError: unknown
  let isPastHeader = false
  const guardedSource = async function* (): AsyncGenerator<Uint8Array> {
    let bytes = 0
    try {
      for await (const chunk of stream) {
        bytes += chunk.length
        if (!isPastHeader && bytes > MAX_HEADER_BYTES)
          throw new SojournError('STORE_CORRUPT', 'the backup is damaged: its age header is too long')
        yield chunk
      }
    } catch (error) {
      sourceError = error
      throw error
    }
  }
  try {
    const plain = await identities.decrypt(ReadableStream.from(guardedSource()))
    isPastHeader = true
    yield* plain
  } catch (error) {
    if (error === sourceError || error instanceof SojournError) throw error
    throw new SojournError('STORE_CORRUPT', 'the backup is damaged: its age encryption was altered or truncated', {
      cause: error,
    })
  }
}

/**
 * Yields the backup in a file, and decrypts it if the file is in the `age` format.
 * @throws ENCRYPTION_KEY if identities are missing or wrong; INVALID_OPTION if the file needs none; STORE_CORRUPT
 */
export const decryptIfAge = async function* (
  stream: Bytes,
  identities: AgeIdentities | undefined,
): AsyncGenerator<Uint8Array> {
  const source = stream[Symbol.asyncIterator]()
  // Read just enough to recognize the format. `withHead` puts those bytes back in front of the stream.
  let head = Buffer.alloc(0)
  while (head.length < MAGIC.length) {
    const next = await source.next()
    if (next.done) throw new SojournError('STORE_CORRUPT', 'the backup is damaged: it is truncated')
    head = Buffer.concat([head, next.value])
  }
  const withHead = async function* (): AsyncGenerator<Uint8Array> {
    yield head
    yield* { [Symbol.asyncIterator]: () => source }
  }
  const startsWith = (bytes: Buffer): boolean => head.subarray(0, bytes.length).equals(bytes)
  if (startsWith(ARMOR))
    throw new SojournError('STORE_FORMAT', 'the file is an armored age file. Decrypt it with `age --decrypt` first')
  if (!startsWith(MAGIC)) {
    if (identities !== undefined)
      throw keyFlagError(
        '--age-identity',
        'the backup is not encrypted with age',
        'a backup that is, or leave the flag out',
      )
    yield* withHead()
  } else if (identities === undefined)
    throw keyRefused(
      `the backup is encrypted with age, and no identity was given. Give --age-identity ${IDENTITY_HINT}`,
    )
  else yield* decrypt(withHead(), identities)
}
