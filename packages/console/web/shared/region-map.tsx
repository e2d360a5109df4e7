/**
 * A map of regions on a ring, with the links between them. The console and the demo share it, and each supplies the
 * content of the nodes and link labels.
 */
import type { ComponentChildren } from 'preact'
import './region-map.css'

export interface MapRegion {
  readonly name: string
  readonly content: ComponentChildren
}

export interface MapLink {
  readonly from: string
  readonly to: string
  readonly state: 'up' | 'slow' | 'down' | 'unknown'
  /** Shown in the middle of the link. It must also give the state in words, because screen readers skip the lines. */
  readonly label?: ComponentChildren
  /** Works only with a pointer, so the label must offer the same action. */
  readonly onClick?: (event: MouseEvent) => void
}

/** A message in flight on a link. */
export interface MapDot {
  readonly key: string
  readonly from: string
  readonly to: string
  /** From 0 to 1. */
  readonly progress: number
  readonly content: ComponentChildren
}

interface Props {
  readonly regions: readonly MapRegion[]
  readonly links: readonly MapLink[]
  readonly dots?: readonly MapDot[]
}

/** Scales values to the range 0 to 100. */
const stretched = (values: readonly number[]): number[] => {
  const min = Math.min(...values)
  const max = Math.max(...values)
  return values.map((value) => (max - min < 1e-6 ? 50 : (100 * (value - min)) / (max - min)))
}

/** Set `--map-height`, `--node-width` and `--node-height` on a parent to fit the contents. */
export const RegionMap = ({ regions, links, dots = [] }: Props) => {
  const names = regions.map(({ name }) => name)
  const angles = names.map((_, index) => 2 * Math.PI * (index / names.length + (names.length === 2 ? 0.25 : 0)))
  const xs = stretched(angles.map((angle) => -Math.sin(angle)))
  const ys = stretched(angles.map((angle) => -Math.cos(angle)))
  const positionOf = (from: string, to = from, progress = 0) => {
    const along = (axis: number[]) =>
      `${axis[names.indexOf(from)]! * (1 - progress) + axis[names.indexOf(to)]! * progress}%`
    return { left: along(xs), top: along(ys) }
  }
  const drawn = links.filter(({ from, to }) => names.includes(from) && names.includes(to))
  // Diagonals cross in the middle, where their labels would cover each other.
  const labelAt = ({ from, to }: MapLink) =>
    names.length > 2 && 2 * Math.abs(names.indexOf(from) - names.indexOf(to)) === names.length ? 0.33 : 0.5
  return (
    <div class="region-map">
      <div class="map-plane">
        <svg aria-hidden="true">
          {drawn.map(({ from, to, state, onClick }) => {
            const ends = {
              x1: positionOf(from).left,
              y1: positionOf(from).top,
              x2: positionOf(to).left,
              y2: positionOf(to).top,
            }
            return (
              <g key={`${from} ${to}`} class={`map-link ${state}`}>
                {/* biome-ignore lint/a11y/noStaticElementInteractions: the label has a button for the same action */}
                {onClick && <line class="map-target" {...ends} onClick={onClick} />}
                <line class="map-line" {...ends} />
              </g>
            )
          })}
        </svg>
        {dots.map(({ key, from, to, progress, content }) => (
          <div key={key} class="map-dot" style={positionOf(from, to, progress)} aria-hidden="true">
            {content}
          </div>
        ))}
        {regions.map(({ name, content }) => (
          <div key={name} class="map-node" style={positionOf(name)}>
            {content}
          </div>
        ))}
        {drawn.map((link) => (
          <div key={`${link.from} ${link.to}`} class="map-label" style={positionOf(link.from, link.to, labelAt(link))}>
            {link.label}
          </div>
        ))}
      </div>
    </div>
  )
}
