/**
 * The header of an export: the message of the document's first change.
 *
 * An editor of the document can forge it. That gains nothing: a forged header only changes how the edits merge, and
 * never which fields they may change.
 */
import type { SessionKey } from '@sojourn/core/internal'

export interface ExportHeader {
  readonly handle: SessionKey
  /** Orders the exports of a session: it exceeds the epochs of all exports that had been merged before. */
  readonly epoch: number
  /** The identities of the exported objects, arrays and items: see `tokensOf` of core. */
  readonly tokens: readonly string[]
}

const HEADER = /^sojourn-export-1 ([0-9a-f]{32}) (\d{1,14}) ([0-9a-f]*)$/
const TOKEN = /.{12}/g

export const formatHeader = ({ handle, epoch, tokens }: ExportHeader): string =>
  `sojourn-export-1 ${handle} ${epoch} ${tokens.join('')}`

/** Returns undefined for the message of any other change. */
export const parseHeader = (message: string | null): ExportHeader | undefined => {
  const match = HEADER.exec(message ?? '')
  if (match === null) return undefined
  return { handle: match[1]!, epoch: Number(match[2]), tokens: match[3]!.match(TOKEN) ?? [] }
}
