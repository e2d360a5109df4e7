/** The code of docs/operations/databases.md, for the tests that follow it. */
import { applyDiff, snippetsOfPage } from './snippets.js'

export const DATABASES = 'docs/operations/databases.md'

type Heading = 'Use PostgreSQL' | 'Add servers' | 'Add a second region'

export const codeUnder = (heading: Heading, language: 'diff' | 'yaml'): string =>
  snippetsOfPage(DATABASES).find((snippet) => snippet.heading === heading && snippet.language === language)!.code

/** Returns the `sojourn.yaml` under a heading. */
export const yamlOfServers = (heading: Heading): string => codeUnder(heading, 'yaml')

/** Applies the change of "Add servers" to the source of an app. */
export const withoutShards = (app: string): string => applyDiff(app, codeUnder('Add servers', 'diff'))
