/**
 * Seeded bugs in shard ownership, fencing and cached copies. Each is a deliberate edit of the compiled code, which
 * simulated regions of several processes must detect (see bugs/mutations.ts).
 */
import { mutation as baseMutation, type SeededBug } from '../bugs/mutations.js'

const mutation = (...bug: Parameters<typeof baseMutation>): SeededBug => ({
  ...baseMutation(...bug),
  worlds: 'processes',
})

/** Adds a write method that does not check the lease. */
const ADD_UNFENCED_METHOD = {
  file: 'sim/dist/processes/shard-storage.js',
  find: 'async #append(after, bytes) {',
  replace: `unfenced(change) {
      const { connection, shard, onWriteAccepted } = this.#options;
      return this.#withRetries(() => connection.query(({ shards }) => change(shards[shard]), onWriteAccepted));
    }
    async #append(after, bytes) {`,
}

const UNFENCED_APPEND = [
  ADD_UNFENCED_METHOD,
  {
    file: 'sim/dist/processes/shard-storage.js',
    find: 'const head = await this.#write(',
    replace: 'const head = await this.unfenced(',
  },
]

export const PROCESS_MUTATIONS: readonly SeededBug[] = [
  {
    name: 'take-over-without-an-epoch',
    what: 'a database accepts entries of a former owner until the next one has appended',
    edits: UNFENCED_APPEND,
    within: 20,
    worlds: 'processes',
  },
  {
    name: 'append-without-the-head',
    what: 'a database accepts entries of a former owner, after whatever is there',
    edits: [
      ...UNFENCED_APPEND,
      { file: 'sim/dist/processes/shard-storage.js', find: 'if (last === after)\n', replace: 'if (true)\n' },
      {
        file: 'sim/dist/processes/shard-storage.js',
        find: 'return last === after ? after + 1 : -last;',
        replace: 'return after + 1;',
      },
    ],
    within: 20,
    worlds: 'processes',
  },
  {
    name: 'rows-of-a-former-owner',
    what: 'a database accepts the checkpoint of a former owner',
    edits: [
      ADD_UNFENCED_METHOD,
      {
        file: 'sim/dist/processes/shard-storage.js',
        find: 'this.#write((table) => applyTo(table, batch))',
        replace: 'this.unfenced((table) => applyTo(table, batch))',
      },
    ],
    within: 30,
    worlds: 'processes',
  },
  mutation(
    'take-over-right-after-a-failover',
    'a standby that lacks the last leases gives them to others, while their owners still answer reads',
    'sim/dist/processes/database-engine.js',
    '!isFree || now < tables.promotedAt + leaseMs',
    '!isFree',
    20,
  ),
  mutation(
    'believe-an-expired-lease',
    'a process answers reads after its lease has expired',
    'region/dist/shards/shards.js',
    'this.#options.clock.monotonic() + forMs < this.#leasesValidUntil',
    'true',
    10,
  ),
  mutation(
    'answer-regions-as-a-former-owner',
    'a majority read counts the answer of a process whose lease has expired',
    'replica/dist/options.js',
    '...{ ...hooks,',
    '...{ ...hooks, isOwner: () => true,',
    20,
  ),
  mutation(
    'keep-a-lost-shard',
    'a process goes on with a shard that the database has given to another one',
    'region/dist/shards/shard-state.js',
    "if (isTaken || event.name === 'lose')",
    "if (event.name === 'lose')",
    20,
  ),
  mutation(
    'answer-before-copies-are-dropped',
    'a write is answered while other processes still show their copy of the session',
    'region/dist/routing/grants.js',
    'const revoked = this.watches.revocations.of(key);',
    'const revoked = undefined;',
    20,
  ),
  mutation(
    'read-before-copies-are-dropped',
    'a read shows the change of another region while other processes still show their copy of the session',
    'region/dist/routing/grants.js',
    'if (watches.count === 0 &&',
    'if (!call.declaration.changes || watches.count === 0 &&',
    30,
  ),
  mutation(
    'keep-copies-without-the-owner',
    'a process shows its copy of a session although the owner no longer answers its pings',
    'client/dist/socket-transport.js',
    'channel.hasCacheGrants ? Math.min(nearCache.maxStaleMs, GRANT_USE_MS) : nearCache.maxStaleMs',
    'channel.hasCacheGrants ? Infinity : nearCache.maxStaleMs',
    60,
  ),
  mutation(
    'forget-copies-of-the-former-owner',
    'the next owner of a shard does not wait for copies that the former one has granted',
    'region/dist/shards/shards.js',
    '!this.hasExpiringLeases && !isAlone && !hasNoCopies',
    'false',
    10,
  ),
  mutation(
    'mark-after-the-answer',
    'a write is answered before its session has a new mark',
    'gateway/dist/listener.js',
    'versionStamps?.changed(keys);',
    'clock.after(5, () => versionStamps?.changed(keys));',
    5,
  ),
  mutation(
    'keep-the-marks-of-a-dead-owner',
    'the next owner of a shard leaves the marks of a process that has died as they are',
    'gateway/dist/version-stamps.js',
    'file.truncate(FIRST_STAMP) &&',
    '',
    10,
  ),
  mutation(
    'hand-over-without-new-marks',
    'a process gives a shard away, and copies of its sessions keep their marks',
    'region/dist/routing/grants.js',
    'this.versionStamps.changedAll();',
    ';',
    10,
  ),
  mutation(
    'trust-marks-beside-grants',
    'the next owner does not wait for the copy of a process that checks no marks',
    'gateway/dist/version-stamps.js',
    '&& file.read(GRANTED_FLAG) === 0',
    '',
    20,
  ),
  mutation(
    'trust-marks-that-were-deleted',
    'the next owner takes a missing file of marks for a sign that there are no copies',
    'gateway/dist/version-stamps.js',
    'if (file === undefined)\n            return false;',
    'if (file === undefined) return true;',
    10,
  ),
  mutation(
    'answer-without-a-mark',
    'a write is answered at once although its mark could not be written',
    'gateway/dist/version-stamps.js',
    'this.#onFileStuck();',
    ';',
    5,
  ),
  mutation(
    'renew-copies-without-a-lease',
    'a process whose lease has expired lets others keep their copies',
    'gateway/dist/read-lease.js',
    'this.#mayCache = this.#host.mayGrantCopies();',
    'this.#mayCache = true;',
    20,
  ),
  mutation(
    'write-over-an-unseen-change',
    'an update replaces a value that another process has written since the function read the session',
    'client/dist/client.js',
    'Object.assign({}, options, { unlessAfter: written })',
    'options',
    20,
  ),
  mutation(
    'forget-the-ids-of-writes',
    'the next owner of a shard makes a repeated write again',
    'store/dist/opening/recovery.js',
    'this.#context.writeIds.add(id, true);',
    ';',
    60,
  ),
  mutation(
    'serve-a-restored-region-at-once',
    'an app opens a restored region without asking its storage for the note',
    'region/dist/restored-region.js',
    '!(await isRestored(storage))',
    'true',
    30,
  ),
  mutation(
    'let-guests-run-shards',
    'a command or script takes its share of the shards',
    'region/dist/shards/fingerprints.js',
    'if (isCommand)',
    "return { role: 'app' }; if (isCommand)",
    30,
  ),
  {
    ...mutation(
      'miss-the-note-of-a-directory',
      'a directory of several shards looks for the note of a restore in the wrong place',
      'region/dist/directory.js',
      'name === RESTORED_NOTE ?',
      'false ?',
      20,
    ),
    worlds: 'directories',
  },
  {
    name: 'open-shards-as-one-store',
    what: 'openReplica begins an empty store in a directory of several shards',
    within: 20,
    edits: [
      { file: 'store/dist/engines/level.js', find: 'refuseIfSharded(location);', replace: ';' },
      { file: 'region/dist/directory.js', find: 'if (shards > 1)', replace: 'if (false)' },
    ],
    worlds: 'directories',
  },
]
