/** The tables of options in the documentation agree with their declarations. `npm run docs:options` updates them. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { SIGNATURES, TABLES, withTables } from '#support/pages/option-docs.js'
import { filesBelow, ROOT } from '#support/sources.js'

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')

const PAGES = ['README.md', ...filesBelow('docs', '.md'), ...filesBelow('packages', 'README.md')]

describe('[OPT-4] documented options', () => {
  it.each(PAGES)('the option tables of %s match the declared options', (path) => {
    const text = withTables(read(path))
    if (process.env.UPDATE_DOCS) writeFileSync(join(ROOT, path), text)
    expect(read(path), `${path} is out of date: npm run docs:options`).toBe(text)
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

  it('every group of options has a table in the manual', () => {
    const pages = PAGES.map(read).join('\n')
    expect(Object.keys(TABLES).filter((name) => !pages.includes(`<!-- options: ${name} -->`))).toEqual([])
  })
})
