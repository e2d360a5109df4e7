/** SvelteKit, in its oldest version and the newest of each major version. */

import { describeExample } from '#support/adapters/example.js'
import { describeProject } from '#support/adapters/project.js'
import { CI_APPS } from '#support/installs/frameworks.js'
import { EVERYTHING } from '#support/runs.js'

const OLDEST = {
  '@sveltejs/kit': '2.0.0',
  '@sveltejs/adapter-node': '2.0.0',
  '@sveltejs/vite-plugin-svelte': '3.0.0',
  svelte: '4.2.8',
  vite: '5.0.12',
}
const OLDEST_FILES = {
  'svelte.config.js': "import adapter from '@sveltejs/adapter-node'\nexport default { kit: { adapter: adapter() } }",
}
const LAST_2 = { '@sveltejs/kit': '2.70.4' }
const endings = { 'thrown-error': 'reported', 'thrown-redirect': 'saved', 'thrown-refusal': 'saved' } as const

await describeProject('SvelteKit 3', 'sveltekit', CI_APPS.sveltekit, { endings })

if (EVERYTHING) {
  await describeProject('SvelteKit 2.0', 'sveltekit', OLDEST, { files: OLDEST_FILES })
  await describeProject('SvelteKit 2', 'sveltekit', LAST_2, { endings })
  await describeExample('sveltekit', CI_APPS.sveltekit)
}
