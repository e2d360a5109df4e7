/**
 * Everything that this release sends or does only so that a cluster can roll from 0.11.0 and back. None of it is required
 * of the other side, so the next release can delete this file.
 */
export const FOR_PREVIOUS_RELEASE = {
  /** Without this capability, a client of 0.11.0 leaves out how its calls wait for other regions. */
  waitsCapability: 'waits',

  /** The same for a `fetch` client, in the first line of an HTTP answer. */
  jsonServer: { waits: true },

  /**
   * The ending of a file in which an owner of 0.11.0 tells other processes that their cached sessions are current. If
   * it dies, that file is emptied before it is removed, because they may still have it open.
   */
  cacheFile: 'marks',

  /** What a process of 0.11.0 publishes in its address in the roster. Other flags belong to a release that is refused. */
  rosterFlags: 'vws',
} as const
