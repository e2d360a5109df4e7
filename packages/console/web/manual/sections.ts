/** Divides the manual's pages into sections of plain text, for the search. */

export interface Section {
  /** The address of the section's heading. */
  readonly href: string
  /** The title of its page. */
  readonly page: string
  readonly title: string
  readonly text: string
}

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
    return { href: `#${route}?id=${anchorOf(heading)}`, page, title, text }
  })
}
