/** The files and folders that the pages named ARCHITECTURE.md point to. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ROOT } from '#support/sources.js'

const TOP_PAGE = 'ARCHITECTURE.md'
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const exists = (path: string): boolean => existsSync(join(ROOT, path))

const PACKAGE_PAGES = readdirSync(join(ROOT, 'packages'))
  .map((name) => `packages/${name}/${TOP_PAGE}`)
  .filter(exists)

/** Import specifiers such as `sojourn/express`, which look like paths. */
const ENTRY_POINTS = Object.keys(JSON.parse(read('packages/sojourn/package.json')).exports).map((name) =>
  join('sojourn', name),
)

const PICTURE = /^```[\s\S]*?^```$/gm
/** A word with a slash, or with the ending of a source file. */
const PATH = /^[\w.-]+(\/[\w.-]*)+$|^[\w.-]+\.[cm]?[jt]sx?$/

/** Returns the paths in a page's code spans, and the source files in its pictures. */
const pathsIn = (text: string): string[] => {
  const spans = [...text.replace(PICTURE, '').matchAll(/`([^`]+)`/g)].map(([, span]) => span!)
  const pictured = (text.match(PICTURE) ?? []).flatMap((picture) => picture.match(/[\w/.-]+\.ts\b/g) ?? [])
  return [...spans, ...pictured].filter((word) => PATH.test(word) && !ENTRY_POINTS.includes(word))
}

/** Turns `store/journal/` into `packages/store/src/journal/`. */
const inSources = (path: string): string => path.replace(/^(?:packages\/)?([^/]+)\//, 'packages/$1/src/')

/** A path starts at the repository, at the name of a package, or at the sources of the page's own package. */
const leadsSomewhere = (page: string, path: string): boolean =>
  [path, inSources(path), join(dirname(page), 'src', path)].some(exists)

/** Returns the folders of the indented tree on the top page, each joined with those above it. */
const foldersInTree = (text: string): string[] => {
  const tree = text.match(PICTURE)!.find((picture) => picture.includes('\npackages/\n'))!
  const parents: string[] = []
  return [...tree.matchAll(/^( *)(\S+\/)(?= |$)/gm)].map(([, indent, folder]) => {
    parents.splice(indent!.length / 2, parents.length, folder!)
    return parents.join('')
  })
}

describe('[ARCH-9] the pages about the architecture', () => {
  it.each([TOP_PAGE, ...PACKAGE_PAGES])('every file and folder that %s names exists', (page) => {
    const paths = pathsIn(read(page))
    expect(paths).not.toEqual([])
    expect(paths.filter((path) => !leadsSomewhere(page, path))).toEqual([])
  })

  it('every folder in the tree of packages exists', () => {
    expect(foldersInTree(read(TOP_PAGE)).filter((folder) => !leadsSomewhere(TOP_PAGE, folder))).toEqual([])
  })
})
