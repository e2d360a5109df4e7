/** The properties of convergence, which `npm run test:convergence` runs. */

/** The histories on real regions: by default, and if SOJOURN_RUNS is 1. */
export const DEFAULT_RUNS = 20
export const RUNS_PER_UNIT = 40

const ofCore = (...names: string[]) => names.map((name) => `packages/core/test/property/${name}.test.ts`)
const ofReplica = (...names: string[]) => names.map((name) => `packages/replica/test/property/${name}.test.ts`)
const ofStore = (...names: string[]) => names.map((name) => `packages/store/test/property/${name}.ci.test.ts`)
const ofAutomerge = (...names: string[]) => names.map((name) => `packages/automerge/test/property/${name}.ci.test.ts`)
const ofClusters = (...names: string[]) => names.map((name) => `test/convergence/${name}.ci.test.ts`)

export const GROUPS = [
  { name: 'merge', title: 'The merge laws', files: ofCore('record-join', 'record-parts', 'document-history.ci') },
  {
    name: 'winners',
    title: 'The outcome of concurrent writes',
    files: ofCore('later-write', 'objects', 'document-counter'),
  },
  { name: 'arrays', title: 'Arrays', files: ofCore('lists.ci') },
  { name: 'requests', title: 'The order of overlapping requests', files: ofClusters('overlapping-requests') },
  {
    name: 'overlaps',
    title: 'Overlapping writes of the session API',
    files: ofCore('overlaps.ci', 'declared-overlaps.ci'),
  },
  { name: 'delivery', title: 'Delivery in any order', files: ofCore('delivery') },
  { name: 'automerge', title: 'Agreement with the Automerge library', files: ofCore('document-automerge', 'change') },
  {
    name: 'documents',
    title: 'Automerge documents from devices',
    files: [...ofAutomerge('round-trip', 'exact-merges'), ...ofClusters('drafts')],
  },
  {
    name: 'expiry',
    title: 'Expiry and garbage collection',
    files: [...ofCore('lifetime', 'deadlines', 'renewal'), ...ofClusters('garbage-collection', 'ends')],
  },
  {
    name: 'quorums',
    title: 'Quorums',
    files: [
      ...ofCore('quorum-tally'),
      ...ofReplica('write-quorum', 'quorum-reads', 'search'),
      ...ofClusters('racing-quorums', 'quorums'),
    ],
  },
  {
    name: 'order',
    title: 'The order of reads and calls',
    files: [...ofReplica('call-order.ci'), ...ofClusters('read-order')],
  },
  {
    name: 'replication',
    title: 'Replication without repairs',
    files: ofClusters('mechanisms/feeds', 'mechanisms/lookups'),
  },
  { name: 'repairs', title: 'Repairs without replication', files: ofClusters('mechanisms/repairs') },
  {
    name: 'recovery',
    title: 'Crashes and power cuts without peers',
    files: [...ofStore('recovery', 'saved-index'), ...ofClusters('mechanisms/crashes')],
  },
  { name: 'rows', title: 'Large rows that are split', files: ofStore('split-rows') },
  {
    name: 'files',
    title: 'The real files of the journal and of LevelDB',
    files: [...ofStore('journal-sync'), ...ofClusters('lost-files')],
  },
  { name: 'model', title: 'Two to five regions in virtual time', files: ofClusters('virtual-regions') },
  { name: 'simulated', title: 'Simulated clusters', files: ofClusters('simulated-clusters') },
  { name: 'real', title: 'Regions with real LevelDB and WebSockets', files: ofClusters('real-regions') },
]

/** The hard situations, each with the group that must reach it at the default size. */
export const SITUATIONS = {
  'a conflict': 'model',
  'a missed quorum': 'model',
  'an idle expiry': 'model',
  'an absolute expiry': 'model',
  'a renewal that arrived after the expiry': 'model',
  'a collected tombstone': 'model',
  'a session that a logout everywhere has ended': 'model',
  'an end that outlasted the idle timeout': 'expiry',
  'an interrupted scan': 'replication',
  'a read during a catch-up': 'replication',
  'a crash during a checkpoint': 'recovery',
  'a loss of rows': 'files',
}

export type Situation = keyof typeof SITUATIONS
