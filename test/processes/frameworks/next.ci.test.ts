/** Next.js, in the oldest and the newest major version that `sojourn/next` supports. */

import { describeExample } from '#support/adapters/example.js'
import { describeProject } from '#support/adapters/project.js'
import { CI_APPS } from '#support/installs/frameworks.js'
import { EVERYTHING } from '#support/runs.js'

const TRAITS = {
  hasLastingCookies: true,
  endings: { 'thrown-redirect': 'saved', 'thrown-refusal': 'saved', 'after-cancel': 'needs save', setsCookies: false },
} as const

await describeProject('Next.js 16', 'next', CI_APPS.next, TRAITS)

if (EVERYTHING) {
  await describeProject('Next.js 15', 'next', { ...CI_APPS.next, next: '15.5.0' }, TRAITS)
  await describeExample('next', CI_APPS.next)
}
