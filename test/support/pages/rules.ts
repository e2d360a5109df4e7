/** The rules of SPEC.md and CONTRIBUTING.md, and the tests that cover them. */
import { readSource, testFiles } from '../sources.js'

const RULE = /\[([A-Z]+-\d+)\]/g

/** The rules in a text, in brackets: `[END-1]`. */
export const rulesIn = (text: string): string[] => [...text.matchAll(RULE)].map((match) => match[1]!)

/** SPEC.md states promises in bold, and CONTRIBUTING.md has a table of rules. */
export const statedRules = (): string[] => [
  ...[...readSource('SPEC.md').text.matchAll(/^- \*\*(\[[A-Z]+-\d+\])\*\* /gm)].flatMap(([, rule]) => rulesIn(rule!)),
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
