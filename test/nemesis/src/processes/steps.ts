/** Reports the steps of a move in this process. Some last a millisecond, so a fault at a random time would miss them. */
import type { Region } from '@sojourn/region'
import { ShardCopy } from '@sojourn/replica'
import { ChildShard, StoreCopy } from '@sojourn/store'

/** In their order. `decided` is the point of commitment. */
export const STEPS = [
  'starting',
  'copying',
  'draining',
  'finishing',
  'marked',
  'deciding',
  'decided',
  'opening',
  'erasing',
] as const

export type Step = (typeof STEPS)[number]

interface Notes {
  read(name: string): Promise<string | undefined>
  claim(name: string, text: string): Promise<string>
}

type Method = (...args: never[]) => Promise<unknown>

/** Runs `then` between the end of a method and its answer. */
const after = <K extends string>(holder: Record<K, Method>, name: K, then: () => Promise<void> | undefined): void => {
  const method = holder[name]
  holder[name] = async function (this: unknown, ...args) {
    const result = await method.apply(this, args)
    await then()
    return result
  }
}

/**
 * Call it before the region opens, and its result afterwards.
 * @param reach the step waits for it
 */
export const watchSteps = async (reach: (step: Step) => Promise<void>): Promise<(region: Region) => void> => {
  const { step, retire } = ShardCopy.prototype
  const begun = new WeakSet<ShardCopy>()
  ShardCopy.prototype.step = async function () {
    const hasCaughtUp = await step.call(this)
    if (!begun.has(this)) await reach('copying')
    begun.add(this)
    return hasCaughtUp
  }
  ShardCopy.prototype.retire = function () {
    retire.call(this)
    void reach('opening')
  }
  after(ShardCopy.prototype, 'drain', () => reach('draining'))
  after(ChildShard.prototype, 'finish', () => reach('finishing'))
  after(StoreCopy.prototype, 'writeMoveMarker', () => reach('marked'))
  await reach('starting')
  return (region) => {
    const notes = region.storage.notes as Notes
    const claim = notes.claim.bind(notes)
    notes.claim = async (name, text) => {
      const isProposal = name.startsWith('outcome-') && text !== 'stayed'
      if (isProposal) await reach('deciding')
      const outcome = await claim(name, text)
      if (isProposal && outcome === text) await reach('decided')
      return outcome
    }
    // An old place that is kept is erased when a process finds the note of its release, without another event.
    const read = notes.read.bind(notes)
    notes.read = async (name) => {
      const text = await read(name)
      if (name === 'released' && text !== undefined) void reach('erasing')
      return text
    }
    region.on('move', ({ state, keptUntil }) => state === 'erasing' && !keptUntil && void reach('erasing'))
  }
}
