/** Decides whether an output stream gets colours, and whether its lines can be redrawn. */
import { styleText } from 'node:util'

export type Style = 'bold' | 'dim' | 'red' | 'green' | 'yellow' | 'cyan' | 'magenta'
/** Styles a text, or returns it unchanged if colours are off. */
export type Paint = (style: Style, text: string) => string

interface Stream {
  readonly isTTY?: boolean
}

/** True for a terminal whose lines can be overwritten. */
export const isRedrawable = ({ isTTY }: Stream, env: NodeJS.ProcessEnv): boolean =>
  isTTY === true && env.TERM !== 'dumb'

/** `NO_COLOR` wins over `FORCE_COLOR`, as in commander's help. Otherwise, terminals get colours. */
export const hasColours = (stream: Stream, env: NodeJS.ProcessEnv): boolean => {
  if (env.NO_COLOR || env.FORCE_COLOR === '0' || env.FORCE_COLOR === 'false') return false
  return env.FORCE_COLOR !== undefined || isRedrawable(stream, env)
}

export const paintFor = (stream: Stream, env: NodeJS.ProcessEnv): Paint =>
  hasColours(stream, env) ? (style, text) => styleText(style, text, { validateStream: false }) : (_, text) => text
