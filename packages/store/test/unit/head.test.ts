/** Tests when a changed row keeps its body. */
import { sessionKey } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { decodeHead, encodeBody, encodeHead, patchedHead } from '../../src/bodies/head.js'
import { recordRowKey } from '../../src/records/row.js'

const KEY = recordRowKey(sessionKey('a session'))
const ROW = Buffer.from(Array.from({ length: 1_000 }, (_, n) => `${n},`).join(''))

/** Appends bytes to the row in steps, and returns its head, or undefined once it needs a new body. */
const headAfter = (...growths: number[]) => {
  let head = decodeHead(KEY, encodeHead(KEY, 1, ROW.length))
  for (const bytes of growths) {
    const row = Buffer.concat([ROW, Buffer.alloc(bytes, 'x')])
    head &&= decodeHead(KEY, patchedHead(KEY, head, encodeBody(KEY, ROW), row))
  }
  return head
}

it('a row that has grown in steps keeps its body for longer than one that grows at once', () => {
  expect(headAfter(400)).toBeDefined()
  expect(headAfter(450)).toBeUndefined()
  expect(headAfter(200, 450)).toBeDefined()
  expect(headAfter(200, 600)).toBeUndefined()
})
