/** The documentation pages: a README of one screen, links that work, and a glossary that has each word once. */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join, normalize } from 'node:path'
import { describe, expect, it } from 'vitest'
import { PAGES } from '../support/snippets.js'
import { filesBelow, ROOT } from '../support/sources.js'

const MAX_README_LINES = 200

const ALL = [
  ...PAGES,
  'ARCHITECTURE.md',
  'SECURITY.md',
  'CONTRIBUTING.md',
  'test/nemesis/README.md',
  ...filesBelow('examples', 'README.md'),
]

const read = (page: string): string => readFileSync(join(ROOT, page), 'utf8')

describe('[README-3] the README is short', () => {
  it(`has at most ${MAX_README_LINES} lines`, () => {
    expect(read('README.md').trimEnd().split('\n').length).toBeLessThanOrEqual(MAX_README_LINES)
  })
})

/** The anchor that GitHub gives a heading. */
const anchorOf = (heading: string): string =>
  heading
    .replace(/`/g, '')
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replace(/ /g, '-')

const LINKING = [
  ...ALL,
  'SPEC.md',
  'CHANGELOG.md',
  '.changeset/README.md',
  ...filesBelow('docs/adr', '.md'),
  ...['packages', 'deploy', 'bench'].flatMap((folder) => filesBelow(folder, 'README.md')),
]

describe('[README-5] links lead to what is there', () => {
  it.each(LINKING)('of %s', (page) => {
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

describe('[README-4] docs/api.md', () => {
  const page = read('docs/api.md')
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

  it('has an example of each call of the session API', () => {
    const calls = callsOf('packages/core/src/session.ts', 'export interface SessionApi').filter(
      (name) => name !== 'answersWithinMs',
    )
    expect(calls).toEqual(expect.arrayContaining(['create', 'endSubject', 'lifetimes', 'now']))
    const code = [...page.matchAll(/^```js$[\s\S]*?^```$/gm)].join('\n')
    expect(calls.filter((name) => !page.includes(`\n### ${name}\n`) || !code.includes(`sessions.${name}(`))).toEqual([])
  })

  it.each([
    ['packages/replica/src/replica.ts', 'export class Replica'],
    ['packages/client/src/client.ts', 'export class Client'],
    ['packages/region/src/region.ts', 'export class Region'],
  ])('names each other call of %s', (path, declaration) => {
    const calls = callsOf(path, declaration)
    expect(calls).toContain('status')
    expect(calls.filter((name) => !new RegExp(`\`${name}\\b|^### ${name}$`, 'm').test(page))).toEqual([])
  })
})

describe('[README-6] the glossary', () => {
  const terms = read('docs/glossary.md') + read('ARCHITECTURE.md').split('## Terms of the code')[1]
  const rows = [...terms.matchAll(/^\| ([^|]+) \| ([^|]+) \|$/gm)]
    .map(([, word, meaning]) => [word!, meaning!] as const)
    .filter(([word]) => word !== 'word')

  it('has each word once, in one sentence', () => {
    expect(rows.length).toBeGreaterThan(50)
    const words = rows.map(([word]) => word)
    expect(words.filter((word, index) => words.indexOf(word) !== index)).toEqual([])
    const strays = rows.filter(([, meaning]) => !/^[A-Z][^.]*(?:SPEC\.md[^.]*)?\.$/.test(meaning))
    expect(strays).toEqual([])
  })

  it('has the words of the code', () => {
    const needed =
      'session, region, replica, peer, link, id, key, document, map, register, change, delta, record, lease, deadline, limit, end, expired, purge, stamp, actor, ' +
      'incarnation, journal, checkpoint, feed, sequence, segment, scan, cursor, vector, claim, acknowledge, lagging, in step, quorum, tally, read repair, digest, ' +
      'handle, credential, subject, authentication, elevate, rotate, cutoff, receipt, horizon, view, engine, door, repair, corrupt, unauthenticated, drain, dialer'
    const words = new Set(rows.map(([word]) => word))
    expect(needed.split(', ').filter((word) => !words.has(word))).toEqual([])
  })

  it('is linked from ARCHITECTURE.md', () => {
    expect(read('ARCHITECTURE.md')).toContain('(docs/glossary.md)')
  })
})
