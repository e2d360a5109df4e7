/**
 * The files that are mutated, by the groups of properties that must catch their mutants. Each file lists the functions
 * that are left out. Those validate untrusted input, limit sizes, prefetch, or serve sinks, clients and operators.
 */
export const TARGETS = [
  {
    groups: ['merge', 'winners', 'delivery', 'expiry', 'quorums', 'model'],
    files: {
      'packages/core/src/document/live.ts': [],
      'packages/core/src/document/fold.ts': ['changeFault', 'makesList'],
      'packages/core/src/record/join.ts': [],
      'packages/core/src/record/record.ts': [],
      'packages/core/src/record/timestamp.ts': [],
      'packages/core/src/record/lifetime.ts': [],
      'packages/core/src/record/decide.ts': ['exceedsHalfOfLimit'],
      'packages/core/src/api/quorum.ts': [],
      'packages/replica/src/agreement/write-quorum.ts': ['abandon'],
      'packages/replica/src/agreement/quorum-reads.ts': ['abandon'],
      'packages/replica/src/reaper.ts': ['awaitExpiryWrites'],
    },
  },
  { groups: ['arrays'], files: { 'packages/core/src/document/arrays/list-order.ts': [] } },
  {
    groups: ['replication'],
    files: {
      'packages/replica/src/peering/sending/outbound.ts': ['unacked', 'unackedBytes', 'peerHasThrough'],
      'packages/replica/src/peering/receiving/inbound.ts': ['checkMissingRecords', 'afterCacheInvalidation'],
      'packages/store/src/journal/feed-log.ts': ['bytesAfter', 'keptBytes'],
    },
  },
  { groups: ['repairs', 'quorums'], files: { 'packages/replica/src/agreement/read-repair.ts': [] } },
  {
    groups: ['repairs'],
    files: {
      'packages/replica/src/agreement/digests.ts': [
        'versions',
        'digestOf',
        'invalidDigest',
        'checkRanges',
        'checkDigest',
      ],
    },
  },
  {
    groups: ['recovery', 'replication'],
    files: {
      'packages/store/src/journal/checkpoint.ts': [
        'admit',
        'isStuck',
        'whenWritable',
        'wakeBlockedWriters',
        'rowsPerBatch',
      ],
      'packages/store/src/opening/recovery.ts': ['readAhead'],
    },
  },
]
