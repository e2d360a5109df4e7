/**
 * Everything that this release sends only so that a cluster can roll from 0.10.0 and back. None of it is required of
 * the other side, so the next release can delete this file.
 */
export const FOR_PREVIOUS_RELEASE = {
  /**
   * The ending of a file in which an owner of 0.11.0 tells other processes that their cached sessions are current. If
   * it dies, that file is emptied before it is removed, because they may still have it open.
   */
  cacheFile: 'marks',

  /** On a link, 0.10.0 uses only the messages whose names it hears in the handshake. */
  linkCapabilities: 'digest options events format split subjectKey lanes keys vouch delays skipped'.split(' '),

  /**
   * A new store of 0.10.0 begins in format 4, and merges lists only after this message. It goes to a peer that names the
   * capability `format`.
   */
  formatMessage: { type: 'format', current: 5, allowed: 5 },

  /** Without these names, a client of 0.10.0 refuses logins and locks, and a server closes the connection at them. */
  clientCapabilities:
    'objects identity providerSessions loginTimes timeouts formerLogins turns lists edits recentEnds'.split(' '),

  /**
   * 0.10.0 refuses these parts of a call's context. A server that takes them names the capability in its handshake, and
   * in the first line of an HTTP answer. For any other server, a client leaves them out.
   */
  waitFields: { capability: 'waits', names: ['isVisitor', 'awaitsLinks', 'skipsPeers', 'isRefresh', 'prolongs'] },

  /** The same as `clientCapabilities`, between the processes of a region. */
  processCapabilities: ['batches'],

  /** In the first line of an HTTP answer. Without it, a `fetch` client of 0.10.0 writes arrays whole. See also `waitFields`. */
  jsonServer: { hasLists: true, waits: true },

  /** In a batch over HTTP. A `fetch` client of 0.10.0 takes a stored session's handle from `key`. */
  listItem: (item: object): object => ('data' in item && 'handle' in item ? { ...item, key: item.handle } : item),

  /** In a process's address in the roster. Without them, 0.10.0 gives it no shard, and ranks settings differently. */
  rosterFormat: 6,
  rosterFlags: 'vws',

  /** In a handshake between processes. Without it, 0.10.0 answers with a mere boolean. */
  processHandshake: { greets: true },

  /** In a heartbeat in a database. Without it, a process of 0.10.0 gives up its shards after each late renewal. */
  heartbeat: { yields: true },

  /** In a status. The console and the command of 0.10.0 refuse one that lacks these fields. */
  linkStatus: { capabilities: [] },
  bodiesStatus: { isJoining: false },
} as const

/** Returns a call's context or options without the `waitFields`. It is the same object if it has none. */
export const withoutWaitFields = <T extends object>(fields: T): T => {
  const { names }: { readonly names: readonly string[] } = FOR_PREVIOUS_RELEASE.waitFields
  if (!names.some((name) => name in fields)) return fields
  return Object.fromEntries(Object.entries(fields).filter(([name]) => !names.includes(name))) as T
}
