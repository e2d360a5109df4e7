/** Shows figures as Markdown tables, which also line up in a terminal. */
import { type Ratio, type Row, ratioOf, type Table } from './results.js'

/** No measurement here is good for more than two digits. */
export const digits = (value: number): string => value.toLocaleString('en-US', { maximumSignificantDigits: 2 })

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

/** The units of the tables, each as a multiple of the unit in which it is measured. */
const SCALES = { µs: 1e-3, ms: 1, kB: 1e3, MB: 1e6 }

/** Returns the unit in which a table shows all figures of a row. */
const shownUnitOf = ({ name, unit, values }: Row) => {
  if (unit === 'ms') return name.includes('CPU') ? 'µs' : 'ms'
  if (unit === 'B') return Object.values(values).some((bytes = 0) => bytes >= SCALES.MB) ? 'MB' : 'kB'
  return unit
}

/** Shows one figure of a row, or a dash if it is missing. */
export const showValue = (row: Row | undefined, column: string): string => {
  const value = row?.values[column]
  if (row === undefined || value === undefined || !Number.isFinite(value)) return '–'
  const unit = shownUnitOf(row)
  return unit === '/s' || unit === '%' || unit === '×'
    ? showFigure(value, unit)
    : `${digits(value / SCALES[unit])} ${unit}`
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

/** A rate, or another figure with rounds, is followed by its ratio to the first column, and by the allocated bytes. */
const showCell = ({ columns: [first] }: Table, row: Row, column: string): string => {
  const ratio = column !== first && (row.unit === '/s' || row.rounds) && ratioOf(row, column, first!)
  const bytes = row.allocatedBytes?.[column]
  const figure = boundSign(row, column) + showValue(row, column) + (ratio ? ` (${showRange(ratio)})` : '')
  return bytes === undefined ? figure : `${figure}, ${showFigure(bytes, 'B')}`
}

const showByLoad = (table: Table): string => {
  const partsOfNames = (index: number) => [...new Set(table.rows.map(({ name }) => name.split(': ')[index]!))]
  const measures = partsOfNames(1)
  const lines = partsOfNames(0).flatMap((load) => {
    const rows = measures.map((measure) => table.rows.find(({ name }) => name === `${load}: ${measure}`)!)
    const stores = table.columns.filter((column) => rows[0]!.values[column] !== undefined)
    return stores.map((store) => [load, store, ...rows.map((row) => showCell(table, row, store))])
  })
  return markdown([['', '', ...measures], ...lines])
}

/** Rows of different units go into separate tables, so that each column has one unit. */
export const showTable = (table: Table): string => {
  if (table.isByLoad) return showByLoad(table)
  const lineOf = (row: Row) => [row.name, ...table.columns.map((column) => showCell(table, row, column))]
  return [...new Set(table.rows.map(shownUnitOf))]
    .map((unit) =>
      markdown([['', ...table.columns], ...table.rows.filter((row) => shownUnitOf(row) === unit).map(lineOf)]),
    )
    .join('\n\n')
}
