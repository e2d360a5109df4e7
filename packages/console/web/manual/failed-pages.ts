/**
 * A Docsify plugin for a page that could not be fetched. Docsify would show the bare status, which is "0 -" without a
 * network, and would not fetch the page again while the address stays the same.
 */

interface Hooks {
  afterEach(change: (html: string) => string): void
}

interface DocsifyInstance {
  /** A page that Docsify has not tried to fetch, such as "No such page", has no response. */
  readonly route: { readonly response?: { readonly ok: boolean } }
  /** Fetches and renders the page of the current address. */
  $fetch(): void
}

/** Browsers percent-encode the quotes and brackets of a hash, so it cannot leave the attribute. */
const message = (): string => `<h1>This page could not be loaded</h1>
<p>Check your connection, and that the server is running. Then <a href="${location.hash}">try again</a>.</p>`

const pageOf = (hash: string): string => hash.split('?')[0] || '#/'

export const failedPages = (hooks: Hooks, docsify: DocsifyInstance): void => {
  let hasFailed = false
  hooks.afterEach((html) => {
    hasFailed = docsify.route.response?.ok === false
    return hasFailed ? message() : html
  })
  // Any link to the page tries again: that of the message, the sidebar or a search result.
  addEventListener('click', ({ target }) => {
    const link = (target as Element).closest('a')
    if (hasFailed && link && pageOf(link.hash) === pageOf(location.hash)) docsify.$fetch()
  })
}
