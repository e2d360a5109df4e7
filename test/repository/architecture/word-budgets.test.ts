/**
 * The pages stay short enough to be read, and to be kept true. If a budget is spent, drop a topic or a rare case, or
 * move it into a docstring, a message or the title of a test. Do not compress sentences.
 */
import { describe, expect, it } from 'vitest'
import { USER_PAGES } from '#support/pages/user-pages.js'
import { markdownFiles, readSource } from '#support/sources.js'

/** Counts as `wc -w` does, so code and the bars of tables are words, too. */
const wordsIn = (pages: readonly string[]): number =>
  pages.flatMap((page) => readSource(page).text.match(/\S+/g) ?? []).length

const isForUsers = (page: string): boolean => USER_PAGES.some((path) => page === path || page.startsWith(`${path}/`))

describe('[README-4] the length of the pages', () => {
  it('the pages for users, which aim at 35,000 words, have at most 38,000', () => {
    const pages = markdownFiles().filter(isForUsers)
    expect(pages).toEqual(expect.arrayContaining(['README.md', 'docs/guide/getting-started.md']))
    expect(wordsIn(pages)).toBeLessThanOrEqual(38_000)
  })

  it('all Markdown files together have fewer than 72,000 words', () => {
    expect(wordsIn(markdownFiles())).toBeLessThan(72_000)
  })
})
