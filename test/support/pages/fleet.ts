/** The code of docs/integrations/fleet.md, for the tests that follow it. */
import { applyDiff, snippetsOfPage } from './snippets.js'

const codeOf = (heading: string): string =>
  snippetsOfPage('docs/integrations/fleet.md').find((snippet) => snippet.heading === heading)!.code

/** Returns the `sojourn.yaml` under a heading. */
export const yamlOfServers: (heading: 'The servers' | 'Servers in two regions') => string = codeOf

/** Applies the page's change to the source of an app. */
export const withoutShards = (app: string): string => applyDiff(app, codeOf('The app'))
