/** The search in the sidebar. Docsify's own matches parts of words, and ranks a common word above a title. */
import { render } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { indexSections, type Matches, type SearchIndex, WORD } from './search-index.js'
import { type Section, sectionsOf } from './sections.js'

declare const Docsify: { readonly slugify: { (heading: string): string; clear(): void } }

const MAX_RESULTS = 30
/** An excerpt begins about this many characters before the first match. */
const LEAD_CHARS = 24
const EXCERPT_CHARS = 140

const fetchSections = async (route: string): Promise<Section[]> => {
  const response = await fetch(`.${route === '/' ? '/README' : route}.md`)
  if (!response.ok) throw new Error(`HTTP ${response.status}`)
  const sections = sectionsOf(route, await response.text(), Docsify.slugify)
  // Docsify numbers repeated headings, and must begin each page anew.
  Docsify.slugify.clear()
  return sections
}

/** The routes of the users' pages, and of those that rank below them. */
export interface Routes {
  readonly main: readonly string[]
  readonly background: readonly string[]
}

const fetchIndex = async ({ main, background }: Routes): Promise<SearchIndex> => {
  const fetchAll = async (routes: readonly string[]) => (await Promise.all(routes.map(fetchSections))).flat()
  return indexSections(...(await Promise.all([fetchAll(main), fetchAll(background)])))
}

type IsWanted = Matches['isWanted']

const excerptOf = (text: string, isWanted: IsWanted): string => {
  const at = [...text.matchAll(WORD)].find(([word]) => isWanted(word))?.index ?? 0
  const start = at > LEAD_CHARS ? text.lastIndexOf(' ', at - LEAD_CHARS) + 1 : 0
  return (start > 0 ? '…' : '') + text.slice(start, at + EXCERPT_CHARS)
}

const marked = (text: string, isWanted: IsWanted) =>
  text.split(new RegExp(`(${WORD.source})`, 'iu')).map((part) => (isWanted(part) ? <mark>{part}</mark> : part))

const Result = ({ section: { href, page, title, text }, isWanted }: { section: Section; isWanted: IsWanted }) => (
  <a class="result" href={href}>
    <strong>{marked(title, isWanted)}</strong>
    {page !== title && <small>{page}</small>}
    <span class="clamp-2">{marked(excerptOf(text, isWanted), isWanted)}</span>
  </a>
)

const statusOf = ({ sections: { length } }: Matches): string =>
  length > MAX_RESULTS
    ? `The best ${MAX_RESULTS} of ${length} results`
    : `${length || 'No'} result${length === 1 ? '' : 's'}`

const Search = ({ routes }: { routes: Routes }) => {
  const [query, setQuery] = useState('')
  /** The index of all pages, or a message that says why it is missing. */
  const [index, setIndex] = useState<SearchIndex | 'Searching…' | 'The pages could not be loaded'>()
  const loadIndex = () => {
    if (typeof index === 'function' || index === 'Searching…') return
    setIndex('Searching…')
    fetchIndex(routes).then(
      (fetched) => setIndex(() => fetched),
      () => setIndex('The pages could not be loaded'),
    )
  }
  const matches = useMemo(() => (typeof index === 'function' ? index(query) : undefined), [index, query])
  /** True after Enter, until the results are there. */
  const [wantsFirst, setWantsFirst] = useState(false)
  useEffect(() => {
    if (!wantsFirst || matches === undefined) return
    setWantsFirst(false)
    document.querySelector<HTMLElement>('search .result')?.click()
  }, [wantsFirst, matches])
  return (
    <>
      <input
        type="search"
        placeholder="Search"
        aria-label="Search"
        aria-keyshortcuts="/ Control+K Meta+K"
        onFocus={loadIndex}
        onKeyDown={({ key, isComposing }) => key === 'Enter' && !isComposing && setWantsFirst(true)}
        onInput={({ currentTarget }) => {
          loadIndex()
          setWantsFirst(false)
          setQuery(currentTarget.value.trim())
        }}
      />
      <p role="status">{query && (matches ? statusOf(matches) : index)}</p>
      {matches?.sections.slice(0, MAX_RESULTS).map((section) => (
        <Result key={section.href} section={section} isWanted={matches.isWanted} />
      ))}
    </>
  )
}

/** Adds the search to the sidebar. */
export const mountSearch = (routes: Routes): void => {
  const container = document.createElement('search')
  document.querySelector('.sidebar')!.prepend(container)
  render(<Search routes={routes} />, container)
}

export const focusSearch = (): void => {
  if (!document.querySelector('.sidebar.show')) document.querySelector<HTMLElement>('.sidebar-toggle')!.click()
  document.querySelector<HTMLElement>('search input')!.focus()
}
