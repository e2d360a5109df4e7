/**
 * Removes the members that are marked `@internal` from the published declarations, so that editors do not offer them.
 * The compiler's `stripInternal` cannot do that, because the workspaces need those members of each other (ADR 112).
 */
import { readFileSync, writeFileSync } from 'node:fs'

/**
 * A member of a class or interface with its doc comment, as the compiler prints it: its further lines are indented
 * more, or close a bracket. Constructors are left out, because a class would otherwise inherit a wrong one.
 */
const DOCUMENTED_MEMBER =
  /^( +)(\/\*\*(?:(?!\*\/)[\s\S])*\*\/)\r?\n\1(?!constructor)(?:\w+ )*(\w+)[^\n]*\n(?:\1[ }\])][^\n]*\n)*/gm
/** A class may need its internal members for an `implements` clause, which means nothing to its users. */
const IMPLEMENTS = /^((?:export )?declare (?:abstract )?class .*) implements .* \{$/gm
/** A name in quotes, or in a destructured parameter. */
const MEMBER_REFERENCE = /(?<=['"])\w+(?=['"])|\b\w+(?=[\w ,:{}]* \}:)/g

/** Rewrites these declaration files. */
export const omitInternalMembers = (files) => {
  const omitted = new Set()
  const omitIfInternal = (member, _indent, comment, name) => {
    if (!comment.includes('@internal')) return member
    omitted.add(name)
    return ''
  }
  const texts = files.map((file) =>
    readFileSync(file, 'utf8').replace(DOCUMENTED_MEMBER, omitIfInternal).replace(IMPLEMENTS, '$1 {'),
  )
  for (const [index, text] of texts.entries()) {
    // Internal types such as `Replica['runtime']` would fail an app without `skipLibCheck`. The build has checked them.
    const namesOmittedMember = text.match(MEMBER_REFERENCE)?.some((name) => omitted.has(name))
    writeFileSync(files[index], namesOmittedMember ? `// @ts-nocheck\n${text}` : text)
  }
}
