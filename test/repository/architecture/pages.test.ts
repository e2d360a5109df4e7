/** The documentation pages: links that work, and a reference that has every call. */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join, normalize } from 'node:path'
import { describe, expect, it } from 'vitest'
import { snippetsOfPage } from '#support/pages/snippets.js'
import { markdownFiles, ROOT } from '#support/sources.js'

const read = (page: string): string => readFileSync(join(ROOT, page), 'utf8')

/** The anchor that GitHub gives a heading. */
const anchorOf = (heading: string): string =>
  heading
    .replace(/`/g, '')
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replace(/ /g, '-')

describe('[README-5] links', () => {
  it.each(markdownFiles())('every link in %s has an existing target', (page) => {
    const text = read(page).replace(/^```[\s\S]*?^```$/gm, '')
    const targets = [...text.matchAll(/\]\(([^)\s]+)\)|(?:src|srcset)="([^"]+)"/g)].map(
      ([, link, source]) => link ?? source!,
    )
    const dead = targets.filter((target) => {
      if (/^https?:/.test(target)) return false
      const [path = '', anchor] = target.split('#')
      const file = path === '' ? page : normalize(join(dirname(page), path))
      if (!existsSync(join(ROOT, file))) return true
      if (anchor === undefined) return false
      return ![...read(file).matchAll(/^#+ (.*)$/gm)].some(([, heading]) => anchorOf(heading!) === anchor)
    })
    expect(dead).toEqual([])
  })
})

describe('[README-4] the README', () => {
  const readme = read('README.md').replaceAll('\r', '')

  it('the README has at most 7,000 bytes (if not, move text to the manual)', () => {
    expect(Buffer.byteLength(readme)).toBeLessThanOrEqual(7_000)
  })

  it("the README's lines for express-session end within its first 25 lines", () => {
    const { line, code } = snippetsOfPage('README.md').find(({ mark }) => mark === 'run: lines for express-session')!
    expect(line + code.trimEnd().split('\n').length - 1).toBeLessThanOrEqual(25)
  })
})

describe('[README-4] docs/reference/api.md', () => {
  const page = read('docs/reference/api.md')
  /** The public methods and getters of a class or an interface. */
  const callsOf = (path: string, declaration: string): string[] => {
    const source = read(path)
    const body = source.slice(source.indexOf(declaration))
    const members = body
      .slice(0, body.search(/^}/m))
      .replace(/\/\*\*(?:(?!\*\/)[\s\S])*@internal(?:(?!\*\/)[\s\S])*\*\/\n.*/g, '')
    return [...members.matchAll(/^ {2}(?:async \*?|get |readonly )?([a-z]\w+)\??(?:<[^>]*>)?[(:]/gm)].map(
      ([, name]) => name!,
    )
  }

  it('docs/reference/api.md has an example of each call of the session API', () => {
    const calls = callsOf('packages/core/src/api/session.ts', 'export interface SessionApi').filter(
      (name) => name !== 'answersWithinMs',
    )
    expect(calls).toEqual(expect.arrayContaining(['create', 'endSubject', 'lifetimes', 'now']))
    const code = [...page.matchAll(/^```js$[\s\S]*?^```$/gm)].join('\n')
    expect(calls.filter((name) => !page.includes(`\n### ${name}\n`) || !code.includes(`sessions.${name}(`))).toEqual([])
  })

  it.each([
    ['packages/client/src/client.ts', 'export class Client', page],
    ['packages/region/src/region.ts', 'export class Region', page],
  ])('the manual mentions every public method of the class in %s', (path, declaration, text) => {
    const calls = callsOf(path, declaration)
    expect(calls).toContain('status')
    expect(calls.filter((name) => !new RegExp(`\`${name}\\b|^### ${name}$`, 'm').test(text))).toEqual([])
  })
})
