/**
 * Everything that this release sends or does only so that a cluster can roll from 0.12.0 and back. None of it is required
 * of the other side, so the next release can delete these entries.
 */
export const FOR_PREVIOUS_RELEASE = {
  /** Without these capabilities, a client of 0.12.0 avoids `open`, `save` and `replacedBy`, and omits `lacksSubject`. */
  capabilities: ['wholeRequests', 'subjectUse'],

  /** Without this in the first line of an HTTP answer, a `fetch` client of 0.12.0 omits `lacksSubject`. */
  jsonServer: { subjectUse: true },
} as const
