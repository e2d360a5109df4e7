/** The properties of convergence, which `npm run test:convergence` runs and `npm run test:mutation` judges. */

/** The histories on real regions: by default, and if SOJOURN_RUNS is 1. */
export const DEFAULT_RUNS = 20
export const RUNS_PER_UNIT = 40

const ofCore = (...names: string[]) => names.map((name) => `packages/core/test/property/${name}.test.ts`)
const ofReplica = (...names: string[]) => names.map((name) => `packages/replica/test/property/${name}.test.ts`)
const ofClusters = (...names: string[]) => names.map((name) => `test/convergence/${name}.ci.test.ts`)

export const GROUPS = [
  { name: 'merge', title: 'The merge laws', files: ofCore('record-join', 'record-parts', 'document-history.ci') },
  {
    name: 'winners',
    title: 'The outcome of concurrent writes',
    files: ofCore('later-write', 'objects', 'document-counter'),
  },
  { name: 'delivery', title: 'Delivery in any order', files: ofCore('delivery') },
  { name: 'automerge', title: 'Agreement with the Automerge library', files: ofCore('document-automerge', 'change') },
  {
    name: 'expiry',
    title: 'Expiry and garbage collection',
    files: [...ofCore('lifetime', 'deadlines', 'renewal'), ...ofClusters('garbage-collection')],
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
  { name: 'model', title: 'Two to five regions in virtual time', files: ofClusters('virtual-regions') },
  { name: 'simulated', title: 'Simulated clusters', files: ofClusters('simulated-clusters') },
  { name: 'real', title: 'Regions with real LevelDB and WebSockets', files: ofClusters('real-regions') },
]

/** At the default size, the histories must reach each of these. */
export const SITUATIONS = [
  'a conflict',
  'a missed quorum',
  'an idle expiry',
  'an absolute expiry',
  'a renewal that arrived after the expiry',
  'a collected tombstone',
] as const

export type Situation = (typeof SITUATIONS)[number]
