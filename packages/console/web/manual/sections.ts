/** Divides the manual's pages into sections of plain text, and finds the sections that match a query. */

export interface Section {
  /** The address of the section's heading. */
  readonly href: string
  /** The title of its page. */
  readonly page: string
  readonly title: string
  readonly text: string
  /** The result of `wordsOf` for the three texts. */
  readonly words: { readonly [part in 'page' | 'title' | 'text']: string }
}

export const WORD = /[\p{L}\p{N}]+/gu

/** Lets "add" match "adds" and "adding". A stem need not be a word, because queries and texts are treated alike. */
const stemOf = (word: string): string =>
  word
    .toLowerCase()
    .replace(/(?<=..[^s])s$/, '')
    .replace(/(?<=...)ing$/, '')

const stemsOf = (text: string): string[] => (text.match(WORD) ?? []).map(stemOf)

/** Returns the stems of a text with a space around each, so that `includes` finds whole words and phrases. */
const wordsOf = (text: string): string => ` ${stemsOf(text).join(' ')} `

const CODE_OR_MARKUP = /`+([^`]+)`+|\[([^\]]+)\]\([^)]+\)|<[^>]+>|\*+|^\s*(?:[->]|\d+\.) /g

/** Removes the markup from a line of Markdown outside a block of code. */
const plainLine = (line: string): string =>
  line
    .replace(/^\|(.*)\|$/, (_, cells: string) => (/^[-:| ]+$/.test(cells) ? '' : `${cells.replaceAll(' | ', ' · ')} ·`))
    .replace(CODE_OR_MARKUP, (_, code?: string, label?: string) => code ?? (label ? plainLine(label) : ''))

/** @param anchorOf returns the id that the site gives to a heading. It is called for all headings, in order */
export const sectionsOf = (route: string, markdown: string, anchorOf: (heading: string) => string): Section[] => {
  const parts: { readonly heading: string; readonly lines: string[] }[] = []
  let isCode = false
  for (const line of markdown.split('\n')) {
    const heading = isCode ? undefined : /^#+ (.+)/.exec(line)?.[1]
    if (heading) parts.push({ heading, lines: [] })
    else if (/^\s*```/.test(line)) isCode = !isCode
    else parts.at(-1)?.lines.push(isCode ? line : plainLine(line))
  }
  return parts.map(({ heading, lines }) => {
    const page = plainLine(parts[0]!.heading)
    const title = plainLine(heading)
    const text = lines.join(' ').replace(/\s+/g, ' ').trim()
    const words = { page: wordsOf(page), title: wordsOf(title), text: wordsOf(text) }
    return { href: `#${route}?id=${anchorOf(heading)}`, page, title, text, words }
  })
}

/** Ranks a section. The first number that differs decides, so no match in a text outweighs one in a title. */
const rankOf = ({ words: { page, title, text } }: Section, terms: readonly string[], phrase: string): number[] => [
  Number(title.includes(phrase)),
  terms.filter((term) => title.includes(term)).length,
  Number(text.includes(phrase)),
  terms.filter((term) => page.includes(term)).length,
]

/** A section need not contain these words of a query. */
const FILLER_WORDS = new Set('a an the to of in on for with and or is are do how i my'.split(' '))

export interface Matches {
  /** The best first. Sections of equal rank keep their order. */
  readonly sections: readonly Section[]
  /** True for a word of a text that the query has asked for. */
  readonly isWanted: (word: string) => boolean
}

const match = (sections: readonly Section[], stems: readonly string[], isLastWhole: boolean): Matches => {
  const ending = isLastWhole ? ' ' : ''
  const allTerms = stems.map((stem, index) => ` ${stem}${index === stems.length - 1 ? ending : ' '}`)
  const meaningful = allTerms.filter((term) => !FILLER_WORDS.has(term.trim()))
  const terms = meaningful.length > 0 ? meaningful : allTerms
  const ranked = sections
    .filter(({ words }) => terms.every((term) => words.title.includes(term) || words.text.includes(term)))
    .map((section) => ({ section, rank: rankOf(section, terms, ` ${stems.join(' ')}${ending}`) }))
    .sort((a, b) => b.rank.map((value, index) => value - a.rank[index]!).find(Boolean) ?? 0)
  return {
    sections: ranked.map(({ section }) => section),
    isWanted: (word) => terms.some((term) => wordsOf(word).startsWith(term)),
  }
}

/** Finds the sections that have all words of a query. If there are none, the last word may still be unfinished. */
export const search = (sections: readonly Section[], query: string): Matches => {
  const stems = stemsOf(query)
  if (stems.length === 0) return { sections: [], isWanted: () => false }
  const whole = match(sections, stems, true)
  return whole.sections.length > 0 ? whole : match(sections, stems, false)
}
