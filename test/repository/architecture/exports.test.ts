/** The package exports only what users are shown, because each exported value is a promise. */
import { describe, expect, it } from 'vitest'
import { ENTRY_POINTS, USER_PAGES } from '#support/pages/user-pages.js'
import { filesBelow, readSource } from '#support/sources.js'

/** The code blocks and code spans of a page, or the whole of an example's source. A word in a sentence does not count. */
const codeOf = (path: string): string[] => {
  const { text } = readSource(path)
  return path.endsWith('.md') ? (text.match(/^```[\s\S]*?^```$|`[^`\n]+`/gm) ?? []) : [text]
}

const shown = USER_PAGES.flatMap((path) => (path.endsWith('.md') ? path : filesBelow(path, '')))
  .filter((path) => /\.(md|[cm]?[jt]sx?)$/.test(path))
  .flatMap(codeOf)
  .join('\n')
const words = new Set(shown.match(/\w+/g))

describe.each(ENTRY_POINTS)('[FACE-4] the entry point %s', (entryPoint) => {
  it("the entry point appears on a user's page", () => {
    expect(new RegExp(`['\`]${entryPoint}['\`]`).test(shown), 'show it in the manual, or remove it').toBe(true)
  })

  it("every exported value appears on a user's page", async () => {
    const values = Object.keys(await import(entryPoint))
    expect(values).not.toEqual([])
    expect(
      values.filter((name) => !words.has(name)),
      'show these in the manual, or do not export them',
    ).toEqual([])
  })
})
