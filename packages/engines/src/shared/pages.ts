/** Paging for long reads from a database, such as a scan of a shard's rows. */

/** A page ends at whichever of these limits it reaches first. */
export const PAGE_ROWS = 2_000
export const PAGE_BYTES = 2 ** 22

/** Yields pages until one is empty. Prefetches the next page while the caller processes the current one. */
export const paginate = async function* <T>(
  fetchPageAfter: (last: T | undefined) => Promise<T[]>,
): AsyncGenerator<T[]> {
  for (let page = await fetchPageAfter(undefined); page.length > 0;) {
    const nextPage = fetchPageAfter(page.at(-1))
    // Avoids an unhandled rejection while the caller is busy. The `await` below still throws the error.
    nextPage.catch(() => {})
    yield page
    page = await nextPage
  }
}
