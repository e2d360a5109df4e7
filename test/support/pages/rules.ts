/** The rules of the specification and of CONTRIBUTING.md, and the tests that cover them. */
import { filesBelow, readSource, testFiles } from '../sources.js'

const RULE = /\[([A-Z]+-\d+)\]/g

/** The rules in a text, in brackets: `[END-1]`. */
export const rulesIn = (text: string): string[] => [...text.matchAll(RULE)].map((match) => match[1]!)

/** SPEC.md has the central rules, and each area has a page with the others. */
export const SPEC_PAGES = ['SPEC.md', ...filesBelow('docs/internals/rules', '.md')]

/** A page of the specification states a rule as a list item that begins with its ID in bold. */
export const rulesStatedIn = (page: string): string[] =>
  [...readSource(page).text.matchAll(/^- \*\*\[([A-Z]+-\d+)\]\*\* /gm)].map(([, rule]) => rule!)

/** The rules of the specification, and those in the table of CONTRIBUTING.md. */
export const statedRules = (): string[] => [
  ...SPEC_PAGES.flatMap(rulesStatedIn),
  ...[...readSource('CONTRIBUTING.md').text.matchAll(/^\| ((?:\[[A-Z]+-\d+\] )+)\| /gm)].flatMap(([, rules]) =>
    rulesIn(rules!),
  ),
]

/** Only rules at the beginning of a title count as covered, not those in comments. */
export const carriedRules = (): ReadonlySet<string> =>
  new Set(
    testFiles().flatMap((path) =>
      [...readSource(path).code.matchAll(/\(\s*['"`]((?:\[[A-Z]+-\d+\]\s*)+)/g)].flatMap(([, rules]) =>
        rulesIn(rules!),
      ),
    ),
  )
