/** Compares the demo's browser implementations of Buffer, crypto and zlib with those of Node.js. */
import * as nodeBuffer from 'node:buffer'
import * as nodeCrypto from 'node:crypto'
import * as nodeZlib from 'node:zlib'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { runs } from '#support/runs.js'
import * as buffer from '../../web/demo/platform/buffer.js'
import * as crypto from '../../web/demo/platform/crypto.js'
import * as zlib from '../../web/demo/platform/zlib.js'

const NODE = { ...nodeBuffer, ...nodeCrypto, ...nodeZlib }
const BROWSER = { ...buffer, ...crypto, ...zlib } as unknown as typeof NODE

const expectSame = (use: (platform: typeof NODE, bytes: Uint8Array, text: string) => unknown) =>
  fc.assert(
    fc.property(fc.uint8Array({ size: 'medium' }), fc.string({ unit: 'binary' }), (bytes, text) => {
      expect(use(BROWSER, bytes, text)).toEqual(use(NODE, bytes, text))
    }),
    { numRuns: runs(200) },
  )

describe('browser replacements for Node.js modules', () => {
  it.each(['utf8', 'hex', 'latin1', 'base64', 'base64url'] as const)(
    "the browser's Buffer converts text like that of Node.js in the encoding %s",
    (encoding) =>
      expectSame(({ Buffer }, bytes) => {
        const text = Buffer.from(bytes).toString(encoding, 1, 50)
        const out = Buffer.alloc(200)
        return [text, [...Buffer.from(text, encoding)], out.write(text, 3, encoding), [...out]]
      }),
  )

  it("the browser's Buffer handles numbers, views, copies and comparisons like that of Node.js", () =>
    expectSame(({ Buffer, isUtf8 }, bytes, text) => {
      const out = Buffer.from(new ArrayBuffer(40), 4, 30)
      return [
        [
          Buffer.from(bytes).copy(out, 5),
          out.slice(2).writeUInt32BE(bytes.length, 1),
          out.writeDoubleLE(text.length / 3, 20),
        ],
        [out.readUInt32LE(4), out.readUInt16LE(7), out.readDoubleLE(20), [...Buffer.concat([out, bytes])]],
        [
          Buffer.compare(bytes, Buffer.from(text)),
          out.compare(bytes, 0, bytes.length, 5, 9),
          Buffer.from(bytes).equals(bytes),
        ],
        [Buffer.byteLength(text), isUtf8(bytes), isUtf8(Buffer.from(`\ufeff${text}`))],
        Buffer.prototype.latin1Slice.call(bytes, bytes.length >> 1, bytes.length),
      ]
    }))

  it('the browser code computes the same checksums, hashes and keys as Node.js', () =>
    expectSame(({ crc32, hash, createHmac, hkdfSync }, bytes, text) => [
      crc32(bytes, crc32(bytes)),
      hash('sha256', text, 'hex'),
      createHmac('sha256', text).update(bytes).update(text).digest('hex'),
      new Uint8Array(hkdfSync('sha256', bytes, 'salt', text, 32)),
    ]))

  it('the browser code encrypts and decrypts like Node.js, and also rejects a wrong authentication tag', () =>
    expectSame(({ createCipheriv, createDecipheriv }, bytes, text) => {
      const [key, nonce] = [Buffer.alloc(32, 1), Buffer.alloc(12, 2)]
      const cipher = createCipheriv('aes-256-gcm', key, nonce)
      cipher.setAAD(Buffer.from(text))
      const encrypted = cipher.update(bytes)
      cipher.final()
      const decrypt = (tag: Buffer) => {
        const decipher = createDecipheriv('aes-256-gcm', key, nonce)
        decipher.setAAD(Buffer.from(text))
        decipher.setAuthTag(tag)
        const body = decipher.update(encrypted)
        decipher.final()
        return body
      }
      expect(() => decrypt(Buffer.alloc(16))).toThrow()
      return [...encrypted, ...cipher.getAuthTag(), ...decrypt(cipher.getAuthTag())]
    }))
})
