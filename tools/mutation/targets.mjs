/**
 * The files that are mutated, each with the functions that are left out. Those validate untrusted input, limit sizes,
 * or serve sinks and clients, so other tests cover them.
 */
export const TARGETS = {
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
}
