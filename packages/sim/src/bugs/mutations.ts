/**
 * Seeded bugs, also called mutations: deliberate edits of the compiled product, which prove that the simulator can find
 * real bugs. This file defines their format, and lists those in replicas and stores. They quote compiled text, so
 * renaming code can make one stale; test/unit/mutations.test.ts reports that.
 */
import type { Plan } from '../world/plan.js'
import type { UnplannedWorldKind, WorldKind } from '../worlds.js'

export interface SourceEdit {
  /** The path of a compiled file, relative to `packages/`. */
  readonly file: string
  /** The text to replace. It must occur at least once, and every occurrence is replaced. */
  readonly find: string
  readonly replace: string
}

export interface SeededBug {
  readonly name: string
  /** One sentence that says what the product does wrong with this bug. */
  readonly what: string
  readonly edits: readonly SourceEdit[]
  /** A checker must detect the bug with one of the seeds from 1 to this number. */
  readonly within: number
  /** The kind of simulated run that must detect it. Default: `regions`. */
  readonly worlds?: WorldKind | UnplannedWorldKind
}

/**
 * A stored regression test: the shrunken plan (calls and faults) of a run that found a real bug. Its seed alone would
 * not do, because the plan of a seed changes whenever the generator does.
 */
export interface FoundWorld {
  /** The bug, in one sentence. */
  readonly found: string
  /** The rule that the plan breaks with the bug. */
  readonly breaks: string
  /** The edits that undo the fix, or the name of a mutation that does. */
  readonly bug: readonly SourceEdit[] | string
  readonly plan: Plan
}

/** Builds a bug that consists of one edit. */
export const mutation = (
  name: string,
  what: string,
  file: string,
  find: string,
  replace: string,
  within: number,
): SeededBug => ({ name, what, edits: [{ file, find, replace }], within })

/**
 * The bugs in replicas and stores. Each is applied alone, and a checker must detect it.
 *
 * Some bugs are repaired by digests, restarts or the order of links before a checker can notice them, so they have
 * their own tests instead:
 * - An older row is mistaken for the current record.
 * - A checksum still includes a former version of a record.
 * - A change arrives without the change that it builds on.
 * - A catch-up is acknowledged in part.
 * - A region waits for a peer that hangs.
 */
export const MUTATIONS: readonly SeededBug[] = [
  mutation(
    'ack-before-commit',
    'records of a peer are acknowledged before they are on disk',
    'replica/dist/peering/inbound.js',
    'Promise.all(writes).then(onWritten, onError);',
    'onWritten(), Promise.all(writes).catch(onError);',
    400,
  ),
  mutation(
    'serve-before-catching-up',
    'a region that has just started answers from its own store',
    'replica/dist/calls/commits.js',
    'this.catchUp.lookUp(key, options?.timeout)',
    'undefined',
    30,
  ),
  mutation(
    'ask-only-who-is-linked',
    'a region that has just started does not wait for its first link',
    'replica/dist/peering/standings.js',
    'remainingMs <= 0 ||',
    'true ||',
    30,
  ),
  mutation(
    'claim-without-needs',
    'a feed counts as held although records that the sender left out have not arrived',
    'replica/dist/peering/inbound.js',
    'Math.max(progress.through(feed), assumed.get(feed) ?? 0) < through',
    'false',
    30,
  ),
  mutation(
    'one-link-after-the-other',
    'acknowledgements of different links are not settled together',
    'replica/dist/peering/inbound.js',
    'assume(inbound.feed, through);',
    ';',
    20,
  ),
  mutation(
    'reuse-an-actor',
    'an incarnation reuses the feed and the actor of the last one',
    'store/dist/opening/parts.js',
    "const actor = Buffer.from(random.bytes(16)).toString('hex');",
    "const actor = recovered.incarnation?.actor ?? Buffer.from(random.bytes(16)).toString('hex');",
    50,
  ),
  mutation(
    'reuse-a-number',
    'an actor reuses the numbers of its lost changes',
    'replica/dist/actors.js',
    'if (latest === undefined || latest === this.#retired.get(key))\n            return this.mint();',
    "if (latest === undefined)\n            return this.#incarnations[0] + '0'.repeat(16);",
    400,
  ),
  mutation(
    'go-on-without-asking',
    'the actors of the last incarnation are reused before the peers confirm that there was none in between',
    'replica/dist/peering/succession.js',
    'get isConfirmed() {',
    'get isConfirmed() { return true;',
    400,
  ),
  mutation(
    'drop-an-end-in-the-join',
    'of an end and a live copy, the live copy wins',
    'core/dist/record/join.js',
    "if (b.kind === 'ended')",
    "if (b.kind === 'ended') return a; if (b.kind === 'ended')",
    50,
  ),
  mutation(
    'purge-tombstones-early',
    'a tombstone is purged soon after the end, while old copies may still live',
    'core/dist/record/record.js',
    ': record.end.horizon;',
    ': record.end.stamp.time;',
    600,
  ),
  mutation(
    'ignore-the-limit',
    'a session lives as long as it is used',
    'core/dist/record/record.js',
    'Math.min(idle.deadline, limit.deadline)',
    'idle.deadline',
    50,
  ),
  mutation(
    'ignore-the-deadline-at-read',
    'a session shows until it is purged',
    'replica/dist/calls/commits.js',
    "entry?.state === 'held' && now < entry.expiresAt",
    "entry?.state === 'held' && entry.record.kind === 'live'",
    50,
  ),
  mutation(
    'purge-without-grace',
    'an expired session is purged at once, without the grace period',
    'replica/dist/reaper.js',
    'const purgeAt = invisibleEverywhereAt(record) + purgeGraceMs;',
    'const purgeAt = invisibleEverywhereAt(record) - 3000;',
    400,
  ),
  mutation(
    'later-lease-loses',
    'of two renewals the earlier one counts',
    'core/dist/record/lifetime.js',
    'compareStamps(a.stamp, b.stamp) >= 0 ? a : b',
    'compareStamps(a.stamp, b.stamp) < 0 ? a : b',
    50,
  ),
  mutation(
    'forget-to-relay',
    'commits are not passed on to regions that have no link to their author',
    'replica/dist/peering/outbound.js',
    'if (!peer.directFeeds.has(origin.feed))',
    'if (false)',
    200,
  ),
  {
    name: 'count-an-ack-twice',
    what: 'two acknowledgements of one region make a quorum',
    edits: [
      {
        file: 'core/dist/api/quorum.js',
        find: 'tally.answered.includes(region)\n    ? tally\n    : { ...tally, answered',
        replace: 'false\n    ? tally\n    : { ...tally, answered',
      },
      // Two guards prevent this bug, so both must be removed.
      {
        file: 'replica/dist/agreement/write-quorum.js',
        find: 'if (through <= (this.#ackedThrough.get(region) ?? 0))',
        replace: 'if (false)',
      },
      {
        file: 'replica/dist/peering/replication-progress.js',
        find: 'if (!raiseEntry(holderState.vector, feed, through))\n            return false;',
        replace: 'raiseEntry(holderState.vector, feed, through);',
      },
    ],
    within: 30,
  },
  mutation(
    'a-majority-of-half',
    'half of the regions are a majority',
    'core/dist/api/quorum.js',
    'return Math.floor(members / 2) + 1;',
    'return Math.max(1, Math.floor(members / 2));',
    100,
  ),
  mutation(
    'a-silent-region-counts',
    'a region that went down counts as one that answered a read',
    'replica/dist/agreement/quorum-reads.js',
    'this.#updateTally(request, question, withFailure(question.tally, region));',
    'this.#updateTally(request, question, withAnswer(question.tally, region));',
    30,
  ),
  mutation(
    'keep-the-old-place-in-the-feed',
    'a record that is committed again keeps its old place in the feed',
    'store/dist/index/session-index.js',
    'this.#order.remove(slot);\n        }\n        this.#order.append(slot);',
    'this.kept = slot; } if (this.kept !== slot) this.#order.append(slot); this.kept = -1;',
    100,
  ),
  mutation(
    'name-an-origin-of-a-merge',
    'a merged record is taken for the record of one source',
    'store/dist/record-store.js',
    'if (previous?.feed !== origin.feed)\n            return undefined;',
    'if (previous?.feed !== origin.feed)\n            return origin;',
    600,
  ),
  mutation(
    'forget-what-was-lost',
    'a peer claims to hold records that a crashed region has lost',
    'core/dist/record/vector.js',
    'Math.min(heldThrough(vector, ancestor.feed), ancestor.through)',
    'heldThrough(vector, ancestor.feed)',
    600,
  ),
  mutation(
    'keep-what-the-disk-refused',
    'a write that failed stays in memory',
    'store/dist/records/reader.js',
    'onRefused({ key }) {\n        this.#pending.delete(key);',
    'onRefused({ key, entry }) { this.#pending.delete(key); if (entry) return this.#cache.set(key, entry);',
    400,
  ),
  mutation(
    'replace-the-whole-session',
    'an update writes all the data instead of its changes',
    'replica/dist/calls/changes.js',
    'writeBetween(options.base ?? data, next,',
    'writeBetween(data, next,',
    200,
  ),
  mutation(
    'mix-users-who-disagree',
    'maps created concurrently show as one even if they disagree',
    'core/dist/document/live.js',
    'if (other !== undefined && !initialContentsAgree(summary, other))',
    'if (false)',
    200,
  ),
  mutation(
    'show-one-cart',
    'of maps created concurrently in an empty field, only the last shows',
    'core/dist/document/visible.js',
    'if (live.length === 1 || !winner.value.isFresh)',
    'if (true)',
    200,
  ),
  mutation(
    'change-the-object-in-place',
    'assigning an object changes the existing one instead of replacing it',
    'core/dist/document/diff.js',
    '!isAssigned?.(value, old, at)',
    'true',
    100,
  ),
  {
    name: 'edit-whatever-object-is-there',
    what: 'an edit is made in the object that is in its place now, not in the one that was read',
    edits: [
      {
        file: 'core/dist/document/field-slot.js',
        find: 'if (within && !objects.some(',
        replace: 'if (false && !objects.some(',
      },
      {
        file: 'core/dist/document/encoded/splice.js',
        find: 'if (edit.within && !(obj && edit.within(obj)))',
        replace: 'if (false)',
      },
    ],
    within: 200,
  },
  {
    name: 'increments-assign',
    what: 'an increment of a field in another region is taken for the same one',
    edits: [
      {
        file: 'core/dist/document/fold-draft.js',
        find: 'const sum = (increments.get(actor) ?? 0) + by;',
        replace: 'const sum = by;',
      },
      {
        file: 'core/dist/document/encoded/splice.js',
        find: 'increments.set(actorIndex, (increments.get(actorIndex) ?? 0) + by);',
        replace: 'increments.set(actorIndex, by);',
      },
    ],
    within: 50,
  },
  mutation(
    'set-on-the-bytes-in-another-name',
    'a value set on the bytes of a record names the wrong actor',
    'core/dist/document/encoded/splice.js',
    'patch.uint(actorIndex).uint(startOp + index);',
    'patch.uint(0).uint(startOp + index);',
    100,
  ),
  {
    name: 'concurrent-on-the-bytes',
    what: 'a change that is concurrent with others is made on the bytes as if it had seen them',
    edits: [
      {
        file: 'core/dist/document/encoded/splice.js',
        find: 'change.startOp === maxOpOf(actors) + 1 &&',
        replace: '',
      },
      {
        file: 'core/dist/document/encoded/splice.js',
        find: 'change.deps.length === heads.length &&',
        replace: '',
      },
      {
        file: 'core/dist/document/encoded/splice.js',
        find: 'change.deps.every((dep, index) => dep === heads[index].hash) &&',
        replace: '',
      },
    ],
    within: 200,
  },
  mutation(
    'a-purged-row-stays',
    'the row of a purged record is not deleted',
    'store/dist/record-store.js',
    'this.#index.remove(key);\n                this.#parts.checkpoint.put(key, undefined);',
    'this.#index.remove(key);',
    100,
  ),
  mutation(
    'drop-the-journal-before-its-rows',
    'the journal is dropped when a checkpoint begins, not when its rows are written',
    'store/dist/journal/checkpoint.js',
    'const keys = [...this.#dirty.keys()];',
    'const keys = [...this.#dirty.keys()]; await savedIndex.finish(through, [{ type: "put", key: STATE_KEY, value: encodeState(stateAt(through)) }]); await journal.drop(through);',
    30,
  ),
  mutation(
    'forget-what-changed-during-a-checkpoint',
    'a record that changed while its row was written counts as written',
    'store/dist/journal/checkpoint.js',
    'if (this.#dirty.get(key) !== dirty)',
    'if (false)',
    400,
  ),
  mutation(
    'append-after-whatever-head',
    'a store continues to write after another owner has appended',
    'store/dist/journal/writer.js',
    'const appending = journal.append(this.#head, entry);',
    'const appending = journal.append(journal.head, entry);',
    400,
  ),
  mutation(
    'replay-nothing',
    'records missing from the rows are not replayed from the journal',
    'store/dist/opening/recovery.js',
    'await recovery.replay();',
    ';',
    200,
  ),
]
