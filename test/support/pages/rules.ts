/** The rules of the specification and of CONTRIBUTING.md, and the tests that cover them. */
import { filesBelow, readSource, testFiles } from '../sources.js'

const RULE = /\[([A-Z]+-\d+)\]/g

/** The rules in a text, in brackets: `[END-1]`. */
export const rulesIn = (text: string): string[] => [...text.matchAll(RULE)].map((match) => match[1]!)

/** The rules that begin a list item of SPEC.md in bold, and those in the tables of CONTRIBUTING.md. */
export const statedRules = (): string[] => [
  ...[...readSource('SPEC.md').text.matchAll(/^- \*\*\[([A-Z]+-\d+)\]\*\* /gm)].map(([, rule]) => rule!),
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

/** The rules that a checker of the simulator can report. Some are finer than the specification's. */
export const checkedRules = (): string[] =>
  filesBelow('packages/sim/src', '.ts').flatMap((path) =>
    [...readSource(path).code.matchAll(/'\[?([A-Z]+-\d+)['\]]/g)].map(([, rule]) => rule!),
  )
