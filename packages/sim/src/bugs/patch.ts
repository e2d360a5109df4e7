/**
 * Reads a unified diff, and applies it to source text. `git apply` refuses a patch as soon as a line near a change has
 * been edited, so most commits would have to renew some. Here, only the lines that a change replaces must still exist.
 * Their position, their indentation and comments do not count, and their neighbours only decide between equal lines.
 */

/** One run of removed and added lines. Apart from `added`, the lines are reduced to their code (see `codeOf`). */
interface Replacement {
  readonly before: readonly string[]
  readonly removed: readonly string[]
  readonly added: readonly string[]
  readonly after: readonly string[]
}

/** The part of a diff that changes one file. */
export interface FilePatch {
  /** The path of the file, relative to the repository. */
  readonly path: string
  readonly replacements: readonly Replacement[]
}

/** Returns a line without its indentation and comment. The result is empty if the line has no code. */
const codeOf = (line: string): string =>
  /^\s*(\/\*|\*[ /]|\*$)/.test(line) ? '' : line.replace(/(^|\s)\/\/.*/, '').trim()

/** Returns the code that these lines of a hunk had before the patch. */
const originalCodeOf = (lines: readonly string[]): string[] =>
  lines.flatMap((line) => (line.startsWith('+') ? [] : codeOf(line.slice(1)) || []))

const parseHunk = (hunk: string): Replacement[] => {
  const lines = hunk.split('\n').filter((line) => !line.startsWith('\\'))
  const signs = lines.map((line) => line[0] ?? ' ').join('')
  return [...signs.matchAll(/[-+]+/g)].map(({ index, 0: run }) => {
    const changed = lines.slice(index, index + run.length)
    return {
      before: originalCodeOf(lines.slice(0, index)),
      removed: originalCodeOf(changed),
      added: changed.flatMap((line) => (line.startsWith('+') ? line.slice(1) : [])),
      after: originalCodeOf(lines.slice(index + run.length)),
    }
  })
}

/** Parses the output of `git diff`. Text before the first file is ignored, as git ignores it. */
export const parseDiff = (diff: string): FilePatch[] =>
  diff
    .split(/^diff --git .*\n/m)
    .slice(1)
    .map((section) => {
      const [header = '', ...hunks] = section.split(/^@@ .*\n/m)
      const path = /^--- a\/(.*)$/m.exec(header)?.[1]
      if (path === undefined) throw new Error('a patch can only change lines of existing files')
      return { path, replacements: hunks.flatMap(parseHunk) }
    })

/** Finds `wanted` in the code of a file. Among equal places, the one with the most unchanged neighbours wins. */
const locate = (
  code: readonly string[],
  before: readonly string[],
  wanted: readonly string[],
  after: readonly string[],
): number | undefined => {
  const countMatches = (lines: readonly string[], start: number) =>
    lines.filter((line, offset) => code[start + offset] === line).length
  const [best, second] = [...code.keys()]
    .filter((start) => wanted.length > 0 && countMatches(wanted, start) === wanted.length)
    .map((start) => ({
      start,
      neighbours: countMatches(before, start - before.length) + countMatches(after, start + wanted.length),
    }))
    .sort((a, b) => b.neighbours - a.neighbours)
  return best?.neighbours === second?.neighbours ? undefined : best?.start
}

/** Returns the lines of the file that a replacement takes the place of, from `start` to before `end`. */
const rangeOf = (
  lines: readonly string[],
  { before, removed, after }: Replacement,
): { start: number; end: number } | undefined => {
  const lineNumbers = [...lines.keys()].filter((number) => codeOf(lines[number]!) !== '')
  const code = lineNumbers.map((number) => codeOf(lines[number]!))
  if (removed.length > 0) {
    const at = locate(code, before, removed, after)
    return at === undefined ? undefined : { start: lineNumbers[at]!, end: lineNumbers[at + removed.length - 1]! + 1 }
  }
  // New lines have no place of their own: they follow the line before them, or precede the next if they come first.
  const at = before.length
    ? locate(code, before.slice(0, -1), before.slice(-1), after)
    : locate(code, [], after.slice(0, 1), after.slice(1))
  if (at === undefined) return undefined
  const start = lineNumbers[at]! + (before.length ? 1 : 0)
  return { start, end: start }
}

/** Makes the replacements that still apply. `problems` has a sentence for each of the others. */
export const applyPatch = (source: string, { path, replacements }: FilePatch): { text: string; problems: string[] } => {
  const lines = source.split('\n')
  const problems: string[] = []
  const places = replacements.flatMap((replacement) => {
    const range = rangeOf(lines, replacement)
    if (range !== undefined) return { ...range, added: replacement.added }
    const { before, removed, after } = replacement
    const wanted = removed.join(' ') || (before.at(-1) ?? after[0])
    problems.push(`${path} has no single place with \`${wanted}\``)
    return []
  })
  // From the end of the file, so that the remaining line numbers stay valid.
  let previousStart = lines.length
  for (const { start, end, added } of places.sort((a, b) => b.start - a.start)) {
    if (end > previousStart) problems.push(`${path} has only one place for two changes, at line ${start + 1}`)
    else lines.splice(start, end - start, ...added)
    previousStart = start
  }
  return { text: lines.join('\n'), problems }
}
