/** Shows figures as Markdown tables, which also line up in a terminal. */
import type { Row, Table } from './results.js'

const digits = (value: number, most = 3): string => value.toLocaleString('en-US', { maximumSignificantDigits: most })

export const showFigure = (value: number | undefined, unit: Row['unit']): string => {
  if (value === undefined || !Number.isFinite(value)) return '–'
  switch (unit) {
    case '/s':
      return `${digits(value)}/s`
    case '%':
      return `${digits(value, value < 10 ? 2 : 3)} %`
    case 'ms':
      if (value > 0 && value < 0.2) return `${digits(value * 1e3)} µs`
      return value < 1e3 ? `${digits(value, value < 100 ? 2 : 3)} ms` : `${digits(value / 1e3, 2)} s`
    case 'B':
      if (value < 1e3) return `${Math.round(value)} B`
      return value < 1e6 ? `${digits(value / 1e3, 2)} kB` : `${digits(value / 1e6)} MB`
  }
}

export const showRatio = (ratio: number): string => `${ratio < 10 ? ratio.toFixed(2) : digits(ratio)}×`

/** The first line is the header. Only the first column is aligned to the left. */
export const markdown = (lines: readonly (readonly string[])[]): string => {
  const widths = lines[0]!.map((_, index) => Math.max(3, ...lines.map((cells) => cells[index]!.length)))
  const rule = widths.map((width, index) => (index === 0 ? '-'.repeat(width) : `${'-'.repeat(width - 1)}:`))
  const padded = (cell: string, index: number) => cell[index === 0 ? 'padEnd' : 'padStart'](widths[index]!)
  return [lines[0]!, rule, ...lines.slice(1)].map((cells) => `| ${cells.map(padded).join(' | ')} |`).join('\n')
}

/** A rate is followed by its ratio to that of the first column. */
export const showTable = ({ columns, rows }: Table): string =>
  markdown([
    ['', ...columns],
    ...rows.map(({ name, unit, values }) => {
      const base = unit === '/s' ? values[columns[0]!] : undefined
      const cells = columns.map((column, index) => {
        const value = values[column]
        return showFigure(value, unit) + (index > 0 && base && value ? ` (${showRatio(value / base)})` : '')
      })
      return [name, ...cells]
    }),
  ])
