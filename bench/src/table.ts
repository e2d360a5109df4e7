/** Shows figures as Markdown tables, which also line up in a terminal. */
import { type Ratio, type Row, ratioOf, type Table } from './results.js'

/** No measurement here is good for more than two digits. */
const digits = (value: number): string => value.toLocaleString('en-US', { maximumSignificantDigits: 2 })

export const showFigure = (value: number | undefined, unit: Row['unit']): string => {
  if (value === undefined || !Number.isFinite(value)) return '–'
  switch (unit) {
    case '/s':
      return `${digits(value)}/s`
    case '%':
      return `${digits(value)} %`
    case '×':
      return `${value.toFixed(2)}×`
    case 'ms':
      if (value > 0 && value < 0.2) return `${digits(value * 1e3)} µs`
      return value < 1e3 ? `${digits(value)} ms` : `${digits(value / 1e3)} s`
    case 'B':
      if (value < 1e3) return `${digits(value)} B`
      return value < 1e6 ? `${digits(value / 1e3)} kB` : `${digits(value / 1e6)} MB`
  }
}

/** The sign before a figure whose wait was given up. */
export const boundSign = ({ lowerBounds }: Row, column: string): string => (lowerBounds?.includes(column) ? '> ' : '')

export const showRatio = (ratio: number): string => `${digits(ratio)}×`

export const showRange = ({ value, range }: Ratio): string =>
  showRatio(value) + (range ? `, ${range.map(digits).join('–')}` : '')

/** The first line is the header. Only the first column is aligned to the left. */
export const markdown = (lines: readonly (readonly string[])[]): string => {
  const widths = lines[0]!.map((_, index) => Math.max(3, ...lines.map((cells) => cells[index]!.length)))
  const rule = widths.map((width, index) => (index === 0 ? '-'.repeat(width) : `${'-'.repeat(width - 1)}:`))
  const padded = (cell: string, index: number) => cell[index === 0 ? 'padEnd' : 'padStart'](widths[index]!)
  return [lines[0]!, rule, ...lines.slice(1)].map((cells) => `| ${cells.map(padded).join(' | ')} |`).join('\n')
}

/** A rate, or another figure with rounds, is followed by its ratio to the first column. */
export const showTable = ({ columns, rows }: Table): string =>
  markdown([
    ['', ...columns],
    ...rows.map((row) => {
      const cells = columns.map((column, index) => {
        const ratio = index > 0 && (row.unit === '/s' || row.rounds) && ratioOf(row, column, columns[0]!)
        return (
          boundSign(row, column) + showFigure(row.values[column], row.unit) + (ratio ? ` (${showRange(ratio)})` : '')
        )
      })
      return [row.name, ...cells]
    }),
  ])
