import { FIGURES, type Figure, type Sample } from './figures.js'

const COLORS = { directory: '#009e73', postgres: '#0072b2', redis: '#d55e00' }
const COLUMNS = 3
/** The size of a panel with its labels, and of the area of its lines. */
const PANEL = { width: 280, height: 180 }
const AREA = { width: 210, height: 110 }

const panelOf = ({ name, title, unit }: Figure, at: number, series: readonly (readonly Sample[])[]): string => {
  const all = series.flat()
  const top = Math.ceil(Math.max(1, ...all.map((sample) => sample[name] / unit)))
  const lastDay = all.at(-1)!.day
  const pointOf = (sample: Sample) =>
    `${Math.round((AREA.width * sample.day) / lastDay)},${Math.round(AREA.height * (1 - sample[name] / unit / top))}`
  const lines = series
    .filter((samples) => samples.some((sample) => sample[name] > 0))
    .map((samples) => {
      // Redis is dashed, because it has the same tombstones and the same process as PostgreSQL.
      const { kind } = samples[0]!
      const dashes = kind === 'redis' ? ' stroke-dasharray="5 4"' : ''
      return `<polyline fill="none" stroke-width="2" stroke="${COLORS[kind]}"${dashes} points="${samples.map(pointOf).join(' ')}"/>`
    })
  return `<g transform="translate(${50 + (at % COLUMNS) * PANEL.width} ${65 + Math.floor(at / COLUMNS) * PANEL.height})">
<text y="-12" font-weight="bold">${title}</text><path d="M0 0V${AREA.height}H${AREA.width}" fill="none" stroke="#888"/>
<g text-anchor="end"><text x="-5" y="8">${top}</text><text x="-5" y="${AREA.height}">0</text><text x="${AREA.width}" y="${AREA.height + 16}">day ${lastDay}</text></g>
${lines.join('\n')}</g>`
}

export const plotOf = (series: readonly (readonly Sample[])[]): string => {
  const legend = Object.entries(COLORS).map(
    ([kind, color], at) => `<text x="${50 + 90 * at}" y="22" fill="${color}">— ${kind}</text>`,
  )
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${COLUMNS * PANEL.width} ${2 * PANEL.height + 25}" font-family="sans-serif" font-size="12">
<title>The costs of two regions over months</title><rect width="100%" height="100%" fill="#fff"/>
${[...legend, ...FIGURES.map((figure, at) => panelOf(figure, at, series))].join('\n')}
</svg>
`
}
