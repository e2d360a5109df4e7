/** The tables of errors and events agree with the code. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ERROR_CODES, type ErrorCode, httpStatusOf } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { ROOT } from '#support/sources.js'
// Internal to its package.
import { EVENT_NAMES } from '../../../packages/replica/src/events.js'

const PAGE = join(ROOT, 'docs/reference/errors.md')

/** Codes of links, their messages, the clock and invariants. They appear mostly in events. */
const isFault = (code: string): boolean => /^(?:CLOCK|INVARIANT|ITEM|CHANGE|RECORD|FRAME|OPTIONS|LINK)_/.test(code)

const codes = Object.entries(ERROR_CODES) as [ErrorCode, string][]

const errors = (): string => {
  const rows = codes.filter(([code]) => !isFault(code))
  const cells = rows.map(([code, meaning]) => `| \`${code}\` | ${httpStatusOf(code)} | ${meaning} |`)
  return ['| code | HTTP | meaning |', '|---|---|---|', ...cells].join('\n')
}

const faults = (): string => {
  const rows = codes.filter(([code]) => isFault(code)).map(([code, meaning]) => `| \`${code}\` | ${meaning} |`)
  return ['| code | meaning |', '|---|---|', ...rows].join('\n')
}

const between = (text: string, mark: string, content: string): string =>
  text.replace(
    new RegExp(`(<!-- ${mark} -->\\n)[\\s\\S]*(<!-- /${mark} -->)`),
    (_, begin, end) => `${begin}${content}\n${end}`,
  )

it('[README-4] docs/operations/events.md has a table row for every in-process event', async () => {
  const named = (await readFile(join(ROOT, 'docs/operations/events.md'), 'utf8')).split(/^## /m)[1]!
  const rows = named.split('\n').filter((line) => line.startsWith('| `'))
  const events = rows.flatMap((row) => [...row.split('|')[1]!.matchAll(/`(\w+)`/g)].map(([, name]) => name!))
  expect(events.sort()).toEqual([...EVENT_NAMES].sort())
})

it('[README-4] the manual has a table row for every error code, with its meaning and HTTP status', async () => {
  const text = await readFile(PAGE, 'utf8')
  for (const mark of ['errors', 'faults']) expect(text).toContain(`<!-- ${mark} -->`)
  const right = between(between(text, 'errors', errors()), 'faults', faults())
  if (process.env.UPDATE_DOCS) await writeFile(PAGE, right)
  expect(await readFile(PAGE, 'utf8'), 'out of date: UPDATE_DOCS=1 npx vitest run docs-tables').toBe(right)
})
