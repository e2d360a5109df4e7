/** The hook that subscribes to the server's live stream, and keeps the status and recent samples of every region. */
import type { RegionUpdate } from '@sojourn/wire'
import { useRef, useState } from 'preact/hooks'
import { pause, subscribe } from './api.js'
import type { Region } from './health.js'
import { useWhileVisible } from './hooks.js'

/** The number of samples kept per region, which is as many as the server keeps. */
const MAX_SAMPLES = 600
/** The console's own region counts as silent if it sends no status for this long. */
const MAX_AGE_MS = 8_000

export interface Cluster {
  /** The regions, with the one that serves this console first. Empty until that one has reported. */
  readonly regions: readonly Region[]
  /** Set while there is no connection; the regions then have their last known state. */
  readonly lost: { readonly at: number; readonly why: string } | undefined
}

const applyUpdate = (previous: Region | undefined, { region, status, why, activity }: RegionUpdate): Region => {
  const { samples = [], servers = [] } = activity ?? {}
  const kept = previous?.samples.filter(({ at }) => at < (samples[0]?.at ?? Infinity)) ?? []
  return { name: region, status, why, servers, samples: [...kept, ...samples].slice(-MAX_SAMPLES) }
}

/** Returns the live state of the cluster. @param home the region that serves this console */
export const useCluster = (home: string): Cluster => {
  const [known, setKnown] = useState<ReadonlyMap<string, Region>>(new Map())
  const [lost, setLost] = useState<Cluster['lost']>()
  const position = useRef('')
  useWhileVisible(async (signal) => {
    let homeDueAt = Infinity
    const expectHome = () => {
      homeDueAt = performance.now() + MAX_AGE_MS
    }
    const received = (update: RegionUpdate) => {
      if (update.region === home) expectHome()
      setLost(undefined)
      setKnown((all) => new Map(all).set(update.region, applyUpdate(all.get(update.region), update)))
    }
    const failed = ({ message }: Error) => {
      homeDueAt = Infinity
      setLost((first) => ({ at: first?.at ?? Date.now(), why: message }))
    }
    void subscribe('live', signal, { position, opened: expectHome, received, failed })
    // The server reports silent peers, but cannot report that it is stuck itself, so check that here.
    for (; !signal.aborted; await pause(1_000))
      if (performance.now() > homeDueAt) received({ region: home, why: 'the server of this console is silent' })
  }, [])
  const own = known.get(home)
  const peers = own?.status?.members.map(({ region }) => region) ?? [...known.keys()].filter((name) => name !== home)
  const others = peers.sort().map((region) => known.get(region) ?? applyUpdate(undefined, { region }))
  return { regions: own ? [own, ...others] : [], lost }
}
