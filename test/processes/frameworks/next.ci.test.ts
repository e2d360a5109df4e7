/** Next.js, in the oldest and the newest major version that `sojourn/next` supports. */

import { describeExample } from '#support/adapters/example.js'
import { describeProject } from '#support/adapters/project.js'
import { EVERYTHING } from '#support/runs.js'

const REACT = { react: '19.3.1', 'react-dom': '19.3.1' }
const NEWEST = { next: '16.5.3', ...REACT }
const TRAITS = {
  hasLastingCookies: true,
  endings: { 'thrown-redirect': 'saved', 'thrown-refusal': 'saved', 'after-cancel': 'needs save', setsCookies: false },
} as const

await describeProject('Next.js 16', 'next', NEWEST, TRAITS)

if (EVERYTHING) {
  await describeProject('Next.js 15', 'next', { next: '15.5.0', ...REACT }, TRAITS)
  await describeExample('next', NEWEST)
}
