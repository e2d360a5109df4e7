/** Formats aligned text tables and durations for the terminal. */
import type { Paint, Style } from './colour.js'

export type Cell = string | number | undefined | { readonly text: string; readonly style: Style }

const textOf = (cell: Cell): string => String((typeof cell === 'object' ? cell.text : cell) ?? '–')

/** Aligns columns, numbers to the right. The last cell of a short row spans the rest of the line. */
export const formatTable = (
  headings: readonly string[],
  rows: readonly (readonly Cell[])[],
  paint: Paint = (_, text) => text,
): string => {
  const textRows = [headings, ...rows].map((row) => row.map(textOf))
  const paintCell = (text: string, rowIndex: number, column: number): string => {
    // Row 0 is the headings.
    const cell = rows[rowIndex - 1]?.[column]
    return rowIndex === 0 ? paint('bold', text) : typeof cell === 'object' ? paint(cell.style, text) : text
  }
  const spansRest = (row: readonly string[], column: number) =>
    row.length < headings.length && column === row.length - 1
  const widths = headings.map((_, column) =>
    Math.max(...textRows.map((row) => (spansRest(row, column) ? 0 : (row[column]?.length ?? 0)))),
  )
  const isNumeric = headings.map((_, column) => rows.some((row) => typeof row[column] === 'number'))
  return textRows
    .map((row, index) =>
      row
        .map((cell, column) => {
          if (spansRest(row, column)) return paintCell(cell, index, column)
          const padding = ' '.repeat(widths[column]! - cell.length)
          const paintedCell = paintCell(cell, index, column)
          return isNumeric[column] ? `${padding}${paintedCell}` : `${paintedCell}${padding}`
        })
        .join('  ')
        .trimEnd(),
    )
    .join('\n')
}

/** Like {@link formatTable}, but a table without rows is an empty text. */
export const tableIfAny: typeof formatTable = (headings, rows, paint) =>
  rows.length === 0 ? '' : formatTable(headings, rows, paint)

/** Formats a duration, such as `350 ms`, `1.2 s` or `3 h`. */
export const formatDuration = (ms: number | undefined): string | undefined => {
  if (ms === undefined) return undefined
  const abs = Math.abs(ms)
  if (abs < 10) return `${ms.toFixed(1)} ms`
  if (abs < 1_000) return `${Math.round(ms)} ms`
  if (abs < 120_000) return `${(ms / 1_000).toFixed(1)} s`
  if (abs < 7_200_000) return `${Math.round(ms / 60_000)} min`
  return `${Math.round(ms / 3_600_000)} h`
}
