/** The settings of Docsify, which shows the manual's Markdown as a site. */

/** The routes of all pages, those that the search covers, and a hash of their content. manual-files.mjs sets it. */
declare const MANUAL: {
  readonly routes: readonly string[]
  readonly searchedRoutes: readonly string[]
  readonly hash: string
}

const NOT_FOUND = '<h1>No such page</h1><p>Try the search, or begin at <a href="#/">the start</a>.</p>'

// Earlier versions had a file for each page. The server redirects those to `?page=`, and the browser keeps the anchor.
const formerPage = new URLSearchParams(location.search).get('page')
if (formerPage !== null) {
  const anchor = location.hash.slice(1).replace(/^\d/, '_$&')
  history.replaceState(null, '', `./#/${formerPage}${anchor && `?id=${anchor}`}`)
}

/** The addresses of pages and sections that have moved since a release. A moved page keeps its anchors. */
const MOVED = [
  [/^#\/\?id=a-second-region$/, '#/getting-started?id=add-a-second-region'],
  [/^#\/\?id=a-majority-write$/, '#/quorums'],
  [/^#\/\?id=limits$/, '#/limits'],
  [/^#\/adopting\b/, '#/moving'],
  [/^#\/operations\?id=upgrading$/, '#/upgrading'],
  [/^#\/(formats|upgrading)(?=\?id=switching-to-format-5$)/, '#/rules-earlier-versions'],
  [/^#\/events(?=\?id=(kafka|restore-from-kafka|nats|rabbitmq)$)/, '#/brokers'],
  [/^#\/production(?=\?id=hosted-platforms$)/, '#/postgres'],
  [/^#\/fleet\?id=a-second-region$/, '#/fleet?id=servers-in-two-regions'],
  [/^#\/scaling\?id=_5-a-second-region$/, '#/scaling?id=_5-several-regions'],
] as const

const followMove = (): void => {
  for (const [former, current] of MOVED)
    if (former.test(location.hash)) history.replaceState(null, '', location.hash.replace(former, current))
}
followMove()
addEventListener('hashchange', followMove)

interface DocsifyHooks {
  doneEach(run: () => void): void
  mounted(run: () => void): void
  afterEach(change: (html: string) => string): void
}

/** A Docsify plugin for keyboards and screen readers: wide tables scroll, and each element has a valid role. */
const accessibility = (hooks: DocsifyHooks): void => {
  hooks.afterEach((html) => html.replaceAll('<table>', '<table tabindex="0">'))
  hooks.mounted(() => {
    for (const element of document.querySelectorAll('main, main [role=main]')) element.removeAttribute('role')
    Object.assign(document.querySelector('.sidebar')!, { role: 'region', ariaLabel: 'Contents' })
    const toggle = document.querySelector<HTMLElement>('.sidebar-toggle')!
    const icon = toggle.firstElementChild!
    for (const name of ['aria-label', 'aria-controls', 'tabindex']) {
      toggle.setAttribute(name, icon.getAttribute(name)!)
      icon.removeAttribute(name)
    }
    icon.setAttribute('aria-hidden', 'true')
  })
}

/** A Docsify plugin that gives each cell the heading of its column, which manual.css shows on a phone. */
const cellLabels = (hooks: DocsifyHooks): void =>
  hooks.doneEach(() => {
    for (const cell of document.querySelectorAll('td')) {
      const label = cell.closest('table')!.tHead?.rows[0]?.cells[cell.cellIndex]?.textContent
      if (label) cell.dataset.label = label
    }
  })

Object.assign(window, {
  $docsify: {
    name: 'Sojourn',
    nameLink: '#/',
    loadSidebar: true,
    subMaxLevel: 2,
    auto2top: true,
    // Otherwise, `:memory:` and `name:scope:token` could become pictures from another origin.
    noEmoji: true,
    // Docsify fetches any path that the address names, and the admin API can have the same origin. So allow only pages.
    routes: { '[^]*': (route: string) => (MANUAL.routes.includes(route) ? undefined : NOT_FOUND) },
    alias: { '[^]*/_sidebar.md': '/_sidebar.md' },
    // Browsers keep the index, so each version of the pages needs its own.
    search: {
      paths: [...MANUAL.searchedRoutes],
      namespace: MANUAL.hash,
      depth: 4,
      placeholder: 'Search',
      resultSource: 'page',
    },
    plugins: [accessibility, cellLabels],
  },
})
