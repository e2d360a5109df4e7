/**
 * Everything that this release sends or does only so that a cluster can roll from 0.12.0 and back. None of it is required
 * of the other side, so the next release can delete these entries.
 */
import type { DataEdit } from './crdt/document/data-edit.js'
import { JsonText } from './crdt/document/json-text.js'

export const FOR_PREVIOUS_RELEASE = {
  /** Without these capabilities, a client of 0.12.0 avoids `open`, `save` and `replacedBy`, and omits `lacksSubject`. */
  capabilities: ['wholeRequests', 'subjectUse'],

  /** Without this in the first line of an HTTP answer, a `fetch` client of 0.12.0 omits `lacksSubject`. */
  jsonServer: { subjectUse: true },

  /** The patience of a client of 0.12.0, whose timeout is unknown. Each implicit wait then lasts one timeout, as it did there. */
  patienceMs: 0,

  /** Returns the edit of a save for a server of 0.12.0, which takes no texts. A malformed edit stays so, and is refused there. */
  withoutTexts: (edit: DataEdit): DataEdit => {
    const convert = (part: unknown) => {
      const text =
        Array.isArray(part) && part[0] === 'json' && typeof part[1] === 'string' && JsonText.received(part[1])
      return text ? ['set', text.value] : part
    }
    return Array.isArray(edit) ? (edit.map(convert) as unknown as DataEdit) : edit
  },
} as const
