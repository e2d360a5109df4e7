/** The licences that are served beside the manual. */
import { pageAnswer } from '@sojourn/console'
import { expect, it } from 'vitest'
import { readSource } from '#support/sources.js'

it.each([
  'docsify/LICENSE',
  'prismjs/LICENSE',
  'common-tags/license.md',
  'marked/LICENSE',
  'tinydate/license',
  'minisearch/LICENSE.txt',
  'porter2/LICENSE',
])('[PACK-1] the licences of the manual cover its libraries, and those inside Docsify: %s', (file) => {
  const { text } = pageAnswer('/manual/licenses.txt') as { text: string }
  expect(text).toContain(readSource(`node_modules/${file}`).text.trim())
})
