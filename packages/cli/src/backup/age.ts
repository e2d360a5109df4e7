/** Encrypts and decrypts files for `age` identities as streams. */
import { SojournError } from '@sojourn/core/internal'
import { readText } from '@sojourn/net'
import { keyRefused } from '@sojourn/store/keys'
import type { Decrypter, Encrypter } from 'age-encryption'

type Bytes = AsyncIterable<Uint8Array>

/** The start of every `age` file that is not armored. */
const MAGIC = Buffer.from('age-encryption.org/v1\n')
/** The start of an armored file, which is text and cannot be decrypted as a stream. */
const ARMOR = Buffer.from('-----BEGIN AGE ')
/** A recipient takes about 150 bytes of the header, a post-quantum one about 1,700. */
const MAX_HEADER_BYTES = 1024 * 1024

/** A warning of early releases of Node.js 20, which users cannot avoid. */
const X25519_WARNING = /\bX25519\b.* experimental/

const hushX25519 = (): void => {
  const warn = process.emitWarning
  process.emitWarning = (warning: string | Error, ...rest: unknown[]): void => {
    if (!X25519_WARNING.test(String(warning))) Reflect.apply(warn, process, [warning, ...rest])
  }
}

let library: Promise<typeof import('age-encryption')> | undefined

/** Loaded on demand, so that other commands start without it. */
const loadAge = (): Promise<typeof import('age-encryption')> => {
  if (library === undefined) hushX25519()
  library ??= import('age-encryption')
  return library
}

/** The lines of a key file without comments, with their numbers. */
const linesOf = (path: string, flag: string): { readonly line: string; readonly number: number }[] =>
  readText(path, flag)
    .split(/\r?\n/)
    .map((line, index) => ({ line: line.trim(), number: index + 1 }))
    .filter(({ line }) => line !== '' && !line.startsWith('#'))

/** Repeats neither the value nor the library's error, because either may contain an identity. */
const refused = (flag: string, where: string, allowed: string): SojournError =>
  new SojournError('INVALID_OPTION', `${flag}: ${where}. Give ${allowed}`, { option: flag.slice(2) })

const RECIPIENT = 'public keys of age, such as age1…, which `age-keygen` shows'
const IDENTITY = 'a file of age identities (AGE-SECRET-KEY-1…), which `age-keygen` writes'

interface GivenKey {
  readonly key: string
  readonly flag: string
  /** The position for errors: `value 2`, or a line of a file. */
  readonly where: string
}

/** `age1pq1…`, or `age1tagpq1…` for hardware keys. */
const isPostQuantum = ({ key }: GivenKey): boolean => /^age1(tag)?pq1/.test(key)

/**
 * A file is as safe as its weakest recipient, so `age` does not mix these kinds; the library would.
 * @throws INVALID_OPTION
 */
const refuseMixed = (all: readonly GivenKey[]): void => {
  const [safe, classic] = [all.find(isPostQuantum), all.find((given) => !isPostQuantum(given))]
  if (safe && classic)
    throw refused(
      classic.flag,
      `${safe.where} of ${safe.flag} is a post-quantum key (age1pq1…), and ${classic.where} of ${classic.flag} is a classic one (age1…). ` +
        'One file cannot have both: a quantum computer would open it by the classic key',
      'keys of one kind, or take a backup for each kind',
    )
}

/** The recipients of an encrypted file. */
export class AgeRecipients {
  /** At least 1. */
  readonly count: number
  readonly #encrypter: Encrypter

  private constructor(encrypter: Encrypter, count: number) {
    this.#encrypter = encrypter
    this.count = count
  }

  /**
   * @param keys public keys, `age1…`
   * @param files with one such key a line; `#` starts a comment line
   * @returns undefined if neither is given
   * @throws INVALID_OPTION
   */
  static async of(keys: readonly string[] = [], files: readonly string[] = []): Promise<AgeRecipients | undefined> {
    if (keys.length + files.length === 0) return undefined
    const { Encrypter } = await loadAge()
    const encrypter = new Encrypter()
    const all = keys.map((key, index) => ({ key, flag: '--age-recipient', where: `value ${index + 1}` }))
    for (const file of files) {
      const flag = '--age-recipients-file'
      const lines = linesOf(file, flag)
      if (lines.length === 0) throw refused(flag, `${file} holds no key`, RECIPIENT)
      all.push(...lines.map(({ line, number }) => ({ key: line, flag, where: `line ${number} of ${file}` })))
    }
    refuseMixed(all)
    for (const { key, flag, where } of all)
      try {
        // The library finds some invalid keys only when it uses them.
        const probe = new Encrypter()
        probe.addRecipient(key)
        await probe.encrypt(new Uint8Array())
        encrypter.addRecipient(key)
      } catch {
        throw refused(flag, `${where} is not a public key of age`, RECIPIENT)
      }
    return new AgeRecipients(encrypter, all.length)
  }

  /** Encrypts a stream in chunks of 64 KiB, as fast as its reader takes them. */
  async *encrypt(stream: Bytes): AsyncGenerator<Uint8Array> {
    yield* await this.#encrypter.encrypt(ReadableStream.from(stream))
  }
}

/** The identities that can decrypt a file. */
export class AgeIdentities {
  readonly #decrypter: Decrypter

  private constructor(decrypter: Decrypter) {
    this.#decrypter = decrypter
  }

  /**
   * @param files with one identity a line; `#` starts a comment line
   * @returns undefined if no file is given
   * @throws INVALID_OPTION, without any identity
   */
  static async of(files: readonly string[] = []): Promise<AgeIdentities | undefined> {
    if (files.length === 0) return undefined
    const { Decrypter } = await loadAge()
    const decrypter = new Decrypter()
    const flag = '--age-identity'
    for (const file of files) {
      const lines = linesOf(file, flag)
      if (lines.length === 0) throw refused(flag, `${file} holds no identity`, IDENTITY)
      for (const { line, number } of lines)
        try {
          decrypter.addIdentity(line)
        } catch {
          throw refused(flag, `line ${number} of ${file} is not an identity`, IDENTITY)
        }
    }
    // Called last, if no identity matches a recipient of the file.
    decrypter.addIdentity({
      unwrapFileKey: () => {
        throw keyRefused(
          `the backup is encrypted to other age recipients than the identities in ${files.join(', ')}. Give --age-identity ${IDENTITY}`,
        )
      },
    })
    return new AgeIdentities(decrypter)
  }

  /**
   * Decrypts a stream, and returns each chunk after it was authenticated. @throws STORE_CORRUPT, ENCRYPTION_KEY,
   * and errors of the stream
   */
  async *decrypt(stream: Bytes): AsyncGenerator<Uint8Array> {
    let fault: unknown
    let isOpen = false
    const source = async function* (): AsyncGenerator<Uint8Array> {
      let bytes = 0
      try {
        for await (const chunk of stream) {
          bytes += chunk.length
          if (!isOpen && bytes > MAX_HEADER_BYTES)
            throw new SojournError('STORE_CORRUPT', 'the backup is damaged: its age header is too long')
          yield chunk
        }
      } catch (error) {
        fault = error
        throw error
      }
    }
    try {
      const plain = await this.#decrypter.decrypt(ReadableStream.from(source()))
      isOpen = true
      yield* plain
    } catch (error) {
      if (error === fault || error instanceof SojournError) throw error
      throw new SojournError('STORE_CORRUPT', 'the backup is damaged: its age encryption was altered or truncated', {
        cause: error,
      })
    }
  }
}

/**
 * Returns the backup in a file, decrypted if necessary.
 * @param identities undefined if none are given
 * @throws ENCRYPTION_KEY if identities are missing or wrong; INVALID_OPTION if the file needs none; STORE_CORRUPT
 */
export const openAge = async function* (
  stream: Bytes,
  identities: AgeIdentities | undefined,
): AsyncGenerator<Uint8Array> {
  const source = stream[Symbol.asyncIterator]()
  let head = Buffer.alloc(0)
  while (head.length < MAGIC.length) {
    const next = await source.next()
    if (next.done) throw new SojournError('STORE_CORRUPT', 'the backup is damaged: it is truncated')
    head = Buffer.concat([head, next.value])
  }
  const whole = async function* (): AsyncGenerator<Uint8Array> {
    yield head
    yield* { [Symbol.asyncIterator]: () => source }
  }
  const begins = (bytes: Buffer): boolean => head.subarray(0, bytes.length).equals(bytes)
  if (begins(ARMOR))
    throw new SojournError('STORE_FORMAT', 'the file is an armored age file. Decrypt it with `age --decrypt` first')
  if (!begins(MAGIC)) {
    if (identities !== undefined)
      throw refused('--age-identity', 'the backup is not encrypted with age', 'a backup that is, or leave the flag out')
    yield* whole()
  } else if (identities === undefined)
    throw keyRefused(`the backup is encrypted with age, and no identity was given. Give --age-identity ${IDENTITY}`)
  else yield* identities.decrypt(whole())
}
