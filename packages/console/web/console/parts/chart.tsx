/** A time-series line chart with an optional min-max band. It wraps uPlot, and takes its colours from the theme. */
import 'uplot/dist/uPlot.min.css'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import uPlot from 'uplot'
import { timeOfDay } from '../format.js'
import { useRenderOn } from '../hooks.js'

type Values = readonly (number | undefined)[]

interface Props {
  readonly title: string
  /** Milliseconds since the epoch, ascending. */
  readonly times: readonly number[]
  /** Each `colour` is the name of a CSS variable of the theme. */
  readonly lines: readonly { readonly name: string; readonly colour: string; readonly values: Values }[]
  readonly band?: { readonly name: string; readonly low: Values; readonly high: Values } | undefined
  readonly format: (value: number | undefined) => string
  readonly height?: number
}

const DARK = matchMedia('(prefers-color-scheme: dark)')

const optionsOf = ({ lines, band, format }: Props, onPoint: (index: number | undefined) => void): uPlot.Options => {
  const style = getComputedStyle(document.body)
  const themed = (name: string) => style.getPropertyValue(`--${name}`)
  const axis = { stroke: themed('muted'), font: `11px ${style.fontFamily}`, ticks: { show: false } }
  const edge = { width: 0, points: { show: false } }
  // A value without neighbours has no line, so it needs a dot.
  const isolated: uPlot.Series.Points.Filter = ({ data }, series) =>
    [...data[series]!].flatMap((value, at, all) =>
      value != null && all[at - 1] == null && all[at + 1] == null ? at : [],
    )
  return {
    width: 0,
    height: 0,
    ms: 1,
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, points: { show: false } },
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? undefined)] },
    scales: { y: { range: (_, __, max) => [0, (max || 1) * 1.1] } },
    axes: [
      {
        ...axis,
        size: 24,
        space: 60,
        grid: { show: false },
        values: (_, ticks, _axis, _space, step) => ticks.map((at) => timeOfDay(at).slice(0, step < 60_000 ? 8 : 5)),
      },
      {
        ...axis,
        size: (_, labels) => 14 + 7 * Math.max(3, ...(labels ?? []).map(({ length }) => length)),
        grid: { stroke: themed('border'), width: 1 },
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...(band ? [edge, edge] : []),
      ...lines.map(({ colour }) => ({
        stroke: themed(colour),
        width: 1.75,
        points: { show: false, size: 4, fill: themed(colour), filter: isolated },
      })),
    ],
    bands: band ? [{ series: [1, 2], fill: themed('band') }] : [],
  }
}

/** The legend shows the latest values, or those under the pointer. */
export const Chart = (props: Props) => {
  const { title, times, lines, band, format, height = 130 } = props
  const frame = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(null)
  const [pointed, point] = useState<number>()
  useRenderOn(DARK, 'change')
  useLayoutEffect(() => {
    const chart = new uPlot(optionsOf(props, point), undefined, frame.current!)
    const observer = new ResizeObserver(([entry]) => chart.setSize({ width: entry!.contentRect.width, height }))
    observer.observe(frame.current!)
    plot.current = chart
    return () => {
      observer.disconnect()
      chart.destroy()
    }
  }, [DARK.matches, band?.name, lines.map(({ name, colour }) => name + colour).join()])
  useLayoutEffect(() => {
    const series = [...(band ? [band.high, band.low] : []), ...lines.map(({ values }) => values)]
    plot.current!.setData([[...times], ...series.map((values) => values.map((value) => value ?? null))])
  }, [DARK.matches, lines])
  const at = pointed ?? times.length - 1
  return (
    <figure class="chart">
      <figcaption class="small">
        <strong>{pointed === undefined ? title : timeOfDay(times[at])}</strong>
        {lines.map(({ name, colour, values }) => (
          <span key={name} style={{ '--key': `var(--${colour})` }}>
            {name} <b>{format(values[at])}</b>
          </span>
        ))}
        {band && (
          <span>
            {band.name}{' '}
            <b>
              {format(band.low[at])}
              {band.high[at] !== band.low[at] && ` to ${format(band.high[at])}`}
            </b>
          </span>
        )}
      </figcaption>
      <div ref={frame} style={{ height: `${height}px` }} aria-hidden="true" />
    </figure>
  )
}
