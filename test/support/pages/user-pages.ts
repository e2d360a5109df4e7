/** The two sides of our promise to programs: the pages that users read, and the entry points that they import. */
import { readSource } from '../sources.js'

/** The files and folders whose code keeps working in the next release. */
export const USER_PAGES = ['README.md', 'docs/guide', 'docs/operations', 'docs/reference', 'examples']

/** The entry points of the top manifest, by the names that an app imports. */
export const ENTRY_POINTS = Object.keys(JSON.parse(readSource('package.json').text).exports).flatMap((path) =>
  path.endsWith('.json') ? [] : `sojourn${path.slice(1)}`,
)
