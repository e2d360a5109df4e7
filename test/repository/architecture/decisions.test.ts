/** References to the decision records of docs/adr, in pages, comments and patches. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { filesBelow, ROOT } from '#support/sources.js'

const FOLDERS = ['bench', 'demo', 'deploy', 'docs', 'examples', 'packages', 'test', 'tools']
const TEXT_FILE = /\.(md|[cm]?[jt]sx?|patch|txt|ya?ml|sh)$/
/** One number or a list of them. A comment can continue on the next line. */
const CITATION = /\bADRs?[\s*/#]+\d+(?:(?:,| and)[\s*/#]+\d+)*/g
/** The file name of a record, and the number in the text of its link, if that has one. */
const RECORD_FILE = /(?:\[ADR (\d+)\]\([\w./]*)?\b(0\d{3}-[a-z][\w-]*\.md)/g

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const numbersIn = (text: string): number[] => (text.match(/\d+/g) ?? []).map(Number)
const numberOf = (file: string): number => Number.parseInt(file, 10)

const RECORDS = readdirSync(join(ROOT, 'docs/adr')).filter((file) => /^\d.*\.md$/.test(file))
const NUMBERS = RECORDS.map(numberOf)

describe('[README-5] references to decisions', () => {
  const files = [...readdirSync(ROOT), ...FOLDERS.flatMap((folder) => filesBelow(folder, ''))]
    .filter((path) => TEXT_FILE.test(path) && !path.endsWith('.generated.ts'))
    .map((path) => ({ path, text: read(path) }))

  /** Returns each match of a pattern that does not resolve, with its file. */
  const unresolved = (pattern: RegExp, resolves: (match: RegExpExecArray) => boolean): string[] => {
    const found = files.flatMap(({ path, text }) => [...text.matchAll(pattern)].map((match) => ({ path, match })))
    expect(found).not.toEqual([])
    return found.filter(({ match }) => !resolves(match)).map(({ path, match }) => `${path}: ${match[0]}`)
  }

  it('every cited number is that of a record, and not a merged one', () => {
    expect(unresolved(CITATION, ([text]) => numbersIn(text).every((number) => NUMBERS.includes(number)))).toEqual([])
  })

  it('every link leads to a record, and to the one that its text names', () => {
    const resolves = ([, cited, file = '']: RegExpExecArray) =>
      RECORDS.includes(file) && (cited === undefined || Number(cited) === numberOf(file))
    expect(unresolved(RECORD_FILE, resolves)).toEqual([])
  })
})
