/**
 * Seeded bugs in moves and splits. Each is a deliberate edit of the compiled code, which simulated runs with moves must
 * detect (see bugs/mutations.ts).
 */
import type { SeededBug, SourceEdit } from '../bugs/mutations.js'

const edit = (file: string, find: string, replace: string): SourceEdit => ({ file, find, replace })

const bug = (name: string, what: string, within: number, ...edits: SourceEdit[]): SeededBug => ({
  ...{ name, what, edits, within },
  worlds: 'moves',
})

const ATTEMPT = 'region/dist/moving/attempt.js'
const STORE_COPY = 'store/dist/moving/store-copy.js'

const IGNORE_MOVE_MARKER = edit('store/dist/moving/move-marker.js', 'await move.checkStayed(marker.attempt);', ';')

export const MOVE_MUTATIONS: readonly SeededBug[] = [
  bug(
    'write-after-the-last-copy',
    'a shard takes writes until it hears that the region has moved',
    10,
    edit(ATTEMPT, 'const pausing = source.pause();', 'const pausing = Promise.resolve();'),
    edit(STORE_COPY, 'await gate.shut();', ''),
  ),
  bug(
    'cut-off-one-successor',
    'a cutoff is copied like a session, to the successor that has its key',
    20,
    edit(STORE_COPY, "if (record.kind === 'ended' && record.cutoff)", 'if (false)'),
  ),
  bug(
    'open-the-old-place-again',
    'a process that starts in the old place heeds neither its note nor its marks',
    10,
    edit(
      'region/dist/placement.js',
      'if (departure || (arrival && !located.arrival))',
      'if (arrival && !located.arrival)',
    ),
    IGNORE_MOVE_MARKER,
  ),
  bug(
    'open-a-sealed-shard',
    'the next owner of a sealed shard does not ask how the attempt has ended',
    30,
    IGNORE_MOVE_MARKER,
  ),
  bug(
    'stay-without-the-note',
    'an owner that hears nothing gives the attempt up without writing its note',
    10,
    edit(ATTEMPT, "this.#state === 'frozen' ? await notes.decideOutcome(this.id) : undefined", 'undefined'),
  ),
  bug(
    'switch-to-an-unsynced-copy',
    'the last rows of a successor are not synced before the switch',
    10,
    edit('store/dist/moving/successor.js', 'stateRow })], true);', 'stateRow })], false);'),
  ),
  bug(
    'wait-for-a-region-that-has-split',
    'a region that has missed the switch waits for links that its peers refuse',
    10,
    edit('region/dist/moving/move.js', 'this.#hasSplitPeer = true;', ''),
  ),
  bug(
    'leave-the-events-behind',
    'sinks go on at the end of the journal of a successor',
    40,
    edit(
      'replica/dist/moving/event-copy.js',
      'base + countThrough(sourceEntries, entry)',
      'base + sourceEntries.length',
    ),
  ),
  bug(
    'keep-the-old-sessions',
    'the old place is noted as erased, and keeps its rows',
    10,
    edit('region/dist/moving/copies.js', 'await wipe(storage, throwIfCancelled);', ''),
  ),
]
