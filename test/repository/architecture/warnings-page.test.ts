/** docs/reference/warnings.md has an entry for each warning that the product can print, and for no other. */
import { describe, expect, it } from 'vitest'
import { readSource, sourceFiles } from '#support/sources.js'

const page = readSource('docs/reference/warnings.md').text
const sources = sourceFiles()
  .filter((path) => path.includes('/src/') && !path.startsWith('packages/sim/'))
  .map(readSource)

/** In these two packages, most names that begin with `SOJOURN_` are environment variables. */
const isOfServer = ({ path }: { path: string }): boolean => /^packages\/(?:server|cli)\//.test(path)

const capturesOf = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, first]) => first!)
const allCode = sources.map(({ code }) => code).join('\n')

/** The codes that are put together at run time: their beginning, and a function that finds their endings. */
const ENDINGS: { readonly [beginning: string]: () => string[] } = {
  SOJOURN_DROPPED_: () => capturesOf(/const DROP_MESSAGES = \{(.*?)^\}/ms.exec(allCode)![1]!, /^ {2}(\w+):/gm),
}

const codes = sources.flatMap((source) => {
  const pattern = isOfServer(source)
    ? /(?:warnOnce|printWarning)\(\s*['`](SOJOURN_[A-Z_]*)/g
    : /(?:['`]|^ +(?=\w+:))(SOJOURN_[A-Z_]*)/gm
  return capturesOf(source.code, pattern).flatMap((code) =>
    (ENDINGS[code]?.() ?? ['']).map((ending) => code + ending.toUpperCase()),
  )
})

describe('[README-4] docs/reference/warnings.md', () => {
  it('docs/reference/warnings.md has one entry with an explanation for each code of a warning', () => {
    expect(codes).toEqual(expect.arrayContaining(['SOJOURN_UNSAFE', 'SOJOURN_DROPPED_LATE']))
    expect(capturesOf(page, /^### `(\w+)`\n\n[^#\n]{40}/gm).sort()).toEqual([...new Set(codes)].sort())
  })

  it("docs/reference/warnings.md has a row for each fixed text that a server logs as a warning, and quotes the server's texts", () => {
    const quoted = capturesOf(page.slice(page.indexOf("\n## In a server's log")), /^\| `([^`]+)`/gm)
    const logged = sources
      .filter(isOfServer)
      .flatMap(({ code }) => capturesOf(code, /\.warn\(((?:[^()]|\([^()]*\))*)\)/g))
      .flatMap((args) => /'([^'\n]+)',?\s*$/.exec(args)?.[1] ?? [])
    expect(logged).toContain('accepts anyone without a token')
    expect(logged.filter((message) => !quoted.some((quote) => message.startsWith(quote)))).toEqual([])
    expect(quoted.filter((quote) => !allCode.includes(quote))).toEqual([])
  })
})
