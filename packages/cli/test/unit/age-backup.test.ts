/** Backups encrypted to age recipients, including truncated, oversized, slow and damaged input. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { generateHybridIdentity, generateX25519Identity, identityToRecipient } from 'age-encryption'
import { describe, expect, it, onTestFinished } from 'vitest'
import { checkBackup, encodeBackup } from '../../../server/src/backup/format.js'
import { decryptIfAge, loadIdentities, loadRecipients } from '../../src/backup/age.js'
import { ageEncoding } from '../../src/backup/backup-encoding.js'

const ABOUT = { region: 'eu', takenAt: 1_700_000_000_000, version: '0.1.0' }

/** An empty backup, encrypted with the command `age` 1.2.1, and the identity that decrypts it. */
const OF_AGE = {
  identity: 'AGE-SECRET-KEY-15TG93335DUTDARQGJHNYYJ63HD8QLWEPM3RCK2SYN0TM68WQMKVQAR3VGC',
  file: Buffer.from(
    [
      'YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBZcWxOZFNCOEttMDRieitXb0NXd2loZ1EwdkhINE1ieUQvczJyUkRLUEdZ',
      'CjRaVlR4c0htU0dvalNrUU5DU3VYY21KRFgvRUtKeHptMS85WUcyMDROaTQKLS0tIERzOGxIaUxRZlZGQmU4R01wbCtOTWNUekRp',
      'aFFyNFZCeVNFVWFXUnN1T1kKLFauFey6a4AxxEh6qQBNHzFHYBK2yB2DbqnWPrLNkDgPiF9au/M3/7hBhT1exWmtJZWquu/i+dW5',
      'es3g1dvU4S/4kXMmYfDHB5eo4XfSYPgpRKrDYfUbWN+iL/hMbQDDtoXU91wAKkouKQXT0eHFD1FDRxhBbkHaUsXw5iUoLpDhFSK/',
      '8fQqKktK2OmhQIOZh5sZxsSzKQ==',
    ].join(''),
    'base64',
  ),
}

const rows = async function* () {
  for (let n = 0; n < 3; n++) yield [[Buffer.from(`s${n}`), Buffer.alloc(30_000, n)]] as [Buffer, Buffer][]
}

const chunksOf = async function* (bytes: Uint8Array, size = 1_000) {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

const all = async (stream: AsyncIterable<Uint8Array>): Promise<Buffer> => {
  const chunks: Uint8Array[] = []
  for await (const chunk of stream) chunks.push(chunk)
  return Buffer.concat(chunks)
}

const keyPair = async (make: () => Promise<string> = generateX25519Identity) => {
  const identity = await make()
  const directory = mkdtempSync(join(tmpdir(), 'sojourn-age-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const file = join(directory, 'key')
  writeFileSync(file, `${identity}\n`)
  const [recipients, identities] = [
    await loadRecipients([await identityToRecipient(identity)]),
    await loadIdentities([file]),
  ]
  return { recipients: recipients!, identities: identities! }
}

describe('age files', () => {
  it.each([
    ['X25519', generateX25519Identity],
    ['post-quantum', generateHybridIdentity],
  ])('an age file can be decrypted only with the identity of its recipient (%s)', async (_, make) => {
    const { recipients, identities } = await keyPair(make)
    const backup = await all(encodeBackup(ABOUT, rows()))
    const file = await all(recipients.encrypt(chunksOf(backup)))
    expect(await all(decryptIfAge(chunksOf(file, 7), identities))).toEqual(backup)
    const other = await keyPair(make)
    await expect(all(decryptIfAge(chunksOf(file), other.identities))).rejects.toMatchObject({ code: 'ENCRYPTION_KEY' })
    await expect(all(decryptIfAge(chunksOf(file), undefined))).rejects.toMatchObject({ code: 'ENCRYPTION_KEY' })
  })

  it('a file that the age command wrote can be decrypted', async () => {
    const { identities } = await keyPair(async () => OF_AGE.identity)
    const header = { region: 'eu', takenAt: 1_764_000_000_000, version: '1.0.0' }
    expect(await checkBackup(decryptIfAge(chunksOf(OF_AGE.file), identities))).toEqual({ header, rows: 0 })
  })

  it('decryption rejects an age file that is truncated at any offset or has trailing bytes', async () => {
    const { recipients, identities } = await keyPair()
    const file = await all(recipients.encrypt(encodeBackup(ABOUT, rows())))
    const places = [...Array(260).keys(), 65_000, 66_000, file.length - 17, file.length - 16, file.length - 1]
    for (const place of places)
      await expect(
        checkBackup(decryptIfAge(chunksOf(file.subarray(0, place)), identities)),
        `${place}`,
      ).rejects.toMatchObject({ code: 'STORE_CORRUPT' })
    const longer = Buffer.concat([file, Buffer.alloc(1)])
    await expect(checkBackup(decryptIfAge(chunksOf(longer), identities))).rejects.toMatchObject({
      code: 'STORE_CORRUPT',
    })
  })

  it('decryption rejects an endless age header before it exhausts memory', async () => {
    const { identities } = await keyPair()
    let given = 0
    const endless = async function* () {
      yield Buffer.from('age-encryption.org/v1\n-> X25519 ')
      for (;;) {
        given += 65_536
        yield Buffer.alloc(65_536, 'x')
      }
    }
    await expect(all(decryptIfAge(endless(), identities))).rejects.toMatchObject({ code: 'STORE_CORRUPT' })
    expect(given).toBeLessThan(2 * 1024 * 1024)
  })

  it('decryption rejects an armored age file with STORE_FORMAT, and passes read errors on unchanged', async () => {
    const { recipients, identities } = await keyPair()
    const armored = chunksOf(Buffer.from('-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n'))
    await expect(all(decryptIfAge(armored, identities))).rejects.toMatchObject({ code: 'STORE_FORMAT' })
    const file = await all(recipients.encrypt(encodeBackup(ABOUT, rows())))
    const fault = new Error('EIO')
    const failing = async function* () {
      yield file.subarray(0, 70_000)
      throw fault
    }
    await expect(all(decryptIfAge(failing(), identities))).rejects.toBe(fault)
  })

  it('age encryption applies backpressure, and closes its source when the reader stops', async () => {
    const { recipients } = await keyPair()
    let given = 0
    let end = (): void => {}
    const ended = new Promise<void>((resolve) => {
      end = resolve
    })
    const source = async function* () {
      try {
        for (;;) {
          given++
          yield Buffer.alloc(65_536)
        }
      } finally {
        end()
      }
    }
    let taken = 0
    for await (const chunk of recipients.encrypt(source())) {
      taken += chunk.length
      expect(given * 65_536 - taken).toBeLessThan(8 * 65_536)
      if (given > 100) break
    }
    // Stopping to read closes the connection.
    await ended
  })
})

describe('backups with age', () => {
  it('an age backup is verified without its private key, and contains the rows that the region sent', async () => {
    const { recipients, identities } = await keyPair()
    const encoding = ageEncoding(recipients)
    const file = await all(encoding.toFileContent(encodeBackup(ABOUT, rows())))
    expect(await encoding.verify(chunksOf(file))).toEqual({ header: ABOUT, rows: 3 })
    expect((await checkBackup(decryptIfAge(chunksOf(file), identities))).rows).toBe(3)
  })

  it('an age backup fails verification if the bytes read back from disk differ', async () => {
    const { recipients } = await keyPair()
    const encoding = ageEncoding(recipients)
    const file = await all(encoding.toFileContent(encodeBackup(ABOUT, rows())))
    file[70_000]! ^= 1
    await expect(encoding.verify(chunksOf(file))).rejects.toMatchObject({ code: 'STORE_CORRUPT' })
  })

  it('an age backup fails if the stream from the region is truncated, altered or interrupted', async () => {
    const { recipients } = await keyPair()
    const backup = await all(encodeBackup(ABOUT, rows()))
    const altered = Buffer.from(backup)
    altered[50_000]! ^= 1
    const early = Buffer.concat([Buffer.from('sojourn-backup 9\n'), Buffer.alloc(1_000_000)])
    for (const bytes of [altered, backup.subarray(0, -1), backup.subarray(0, 40_000), early])
      await expect(all(ageEncoding(recipients).toFileContent(chunksOf(bytes)))).rejects.toMatchObject({
        code: expect.stringMatching(/^STORE_(CORRUPT|FORMAT)$/),
      })
    const fault = new Error('socket hang up')
    const failing = async function* () {
      yield backup.subarray(0, 40_000)
      throw fault
    }
    await expect(all(ageEncoding(recipients).toFileContent(failing()))).rejects.toBe(fault)
  })

  it('an age backup that cannot be written fails with the disk error, and closes the stream from the region', async () => {
    const { recipients } = await keyPair()
    const full = new Error('ENOSPC')
    const disk = new Writable({ write: (_chunk, _encoding, done) => done(full) })
    let end = (): void => {}
    const ended = new Promise<void>((resolve) => {
      end = resolve
    })
    const endless = async function* () {
      try {
        yield* encodeBackup(ABOUT, rows())
        for (;;) yield Buffer.alloc(65_536)
      } finally {
        end()
      }
    }
    const copied = pipeline(endless(), (from) => ageEncoding(recipients).toFileContent(from), disk)
    await expect(copied).rejects.toBe(full)
    await ended
  })
})

it('a mix of post-quantum and classic age recipients is rejected with an error that names one of each', async () => {
  const [safe, classic] = [
    await identityToRecipient(await generateHybridIdentity()),
    await identityToRecipient(await generateX25519Identity()),
  ]
  for (const keys of [
    [safe, classic],
    [classic, safe],
  ])
    await expect(loadRecipients(keys)).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      message: expect.stringMatching(/value [12] of --age-recipient is a post-quantum key.* value [12] of .* classic/),
    })
  expect((await loadRecipients([safe, safe]))?.count).toBe(2)
})
