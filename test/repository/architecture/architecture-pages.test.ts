/** The files and folders that ARCHITECTURE.md points to. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ROOT } from '#support/sources.js'

const PAGE = 'ARCHITECTURE.md'
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const exists = (path: string): boolean => existsSync(join(ROOT, path))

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

/** A path starts at the repository, or at the name of a package. */
const leadsSomewhere = (path: string): boolean => [path, inSources(path)].some(exists)

/** Returns the folders of the indented tree on the page, each joined with those above it. */
const foldersInTree = (text: string): string[] => {
  const tree = text.match(PICTURE)!.find((picture) => picture.includes('\npackages/\n'))!
  const parents: string[] = []
  return [...tree.matchAll(/^( *)(\S+\/)(?= |$)/gm)].map(([, indent, folder]) => {
    parents.splice(indent!.length / 2, parents.length, folder!)
    return parents.join('')
  })
}

describe('[ARCH-9] ARCHITECTURE.md', () => {
  it('every file and folder that it names exists', () => {
    const paths = pathsIn(read(PAGE))
    expect(paths).not.toEqual([])
    expect(paths.filter((path) => !leadsSomewhere(path))).toEqual([])
  })

  it('every folder in the tree of packages exists', () => {
    expect(foldersInTree(read(PAGE)).filter((folder) => !leadsSomewhere(folder))).toEqual([])
  })
})
