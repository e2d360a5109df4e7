/** The tables of options in the documentation agree with their declarations. `npm run docs:options` updates them. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { SIGNATURES, TABLES, withTables } from '#support/pages/option-docs.js'
import { filesBelow, ROOT } from '#support/sources.js'

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')

const PAGE = 'docs/reference/options.md'

describe('[OPT-4] documented options', () => {
  it('the tables of options match the declared options', () => {
    const text = withTables(read(PAGE))
    if (process.env.UPDATE_DOCS) writeFileSync(join(ROOT, PAGE), text)
    expect(read(PAGE), `${PAGE} is out of date: npm run docs:options`).toBe(text)
    expect(Object.keys(TABLES).filter((name) => !text.includes(`<!-- options: ${name} -->`))).toEqual([])
  })

  it.each(SIGNATURES)('the signature that %s shows for %s matches the declared options', (page, call, options) => {
    const pattern = new RegExp(`\`${call.replace('.', '\\.')}\\([^{\`]*\\{(.*?)\\}\\)\``)
    const signature = read(page).match(pattern)?.[1] ?? ''
    const named = [...signature.matchAll(/(\w+)(?: = '?(\w+)'?)?/g)].map(([, name, fallback = '']) => [name, fallback])
    const declared = Object.entries(options).map(([name, { fallback = '' }]) => [
      name,
      typeof fallback === 'object' ? '' : String(fallback),
    ])
    expect(named.sort()).toEqual(declared.sort())
  })

  it('every option has a docstring in its type, because the page shows only the common ones', () => {
    const types = filesBelow('packages', 'options.generated.ts').map(read).join('\n')
    expect(types).toContain('readonly maxPendingCommits')
    const undocumented = types.match(/(?<!\*\/)\n *readonly .*/g) ?? []
    // A group, such as `session`, is explained by its members.
    expect(undocumented.filter((line) => !/: (?:\{$|Partial<)/.test(line))).toEqual([])
  })
})
