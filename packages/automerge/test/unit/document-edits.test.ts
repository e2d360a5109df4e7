import * as A from '@automerge/automerge'
import { expect, it } from 'vitest'
import { DocumentReader } from '../../src/document-data.js'
import { editsBetween } from '../../src/document-edits.js'

const countersOf = (length: number) => {
  const document = A.from({ counts: Array.from({ length }, () => new A.Counter(1)) })
  const next = new DocumentReader(document, {}).dataAt(A.getHeads(document))
  return editsBetween({ base: {}, next }).counters
}

it('names each counter by itself, unless there are more than a client can send', () => {
  expect(countersOf(1_024)).toHaveLength(1_024)
  expect(countersOf(1_025)).toEqual(['/counts/*'])
})
