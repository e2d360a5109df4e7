/** Declares the options of `openRegion`. Their types, validation and documentation are generated from this table. */
import {
  budgeted,
  DURATION_RULE,
  FLAG_RULE,
  group,
  limit,
  longDurationRule,
  type OptionRule,
  option,
  optional,
  portRule,
  required,
  type SharedEngine,
  textRule,
  typedOption,
  wholeNumberRule,
} from '@sojourn/core/internal'
import { PORTS, REPLICA_OPTIONS } from '@sojourn/replica/options'
import { MAX_SHARDS } from '@sojourn/wire'
import { isValidAdvertise } from './own-address.js'
import type { ProcessSockets } from './process-sockets.js'

/**
 * The two defaults of `processes.timeout`. The longer one applies while a shard's owner is busy or being replaced, and
 * the shorter one when no answer is expected (`shards/timeout-policy.ts`).
 */
export const DEFAULT_MAX_WAIT_MS = 30_000
export const DEFAULT_TIMEOUT_MS = 5_000

const ADDRESS_RULE = textRule(
  "the path of a directory, ':memory:', or the address of a database such as 'postgres://…'",
)

const LOCATION_RULE: OptionRule<string | readonly string[], string | readonly string[]> = {
  allowed: `${ADDRESS_RULE.allowed}; or an array of addresses`,
  type: 'string | readonly string[]',
  takes: (value, at, owner) =>
    Array.isArray(value)
      ? value.length > 0 && value.every((address) => ADDRESS_RULE.takes(address, at, owner))
      : ADDRESS_RULE.takes(value, at, owner),
}

const SHARDS_RULE: OptionRule<number, number> = {
  ...wholeNumberRule(1, MAX_SHARDS),
  allowed: `a power of two from 1 to ${MAX_SHARDS}`,
  takes: (value) => Number.isInteger(value) && [1, 2, 4, 8, 16, 32, 64, 128, MAX_SHARDS].includes(value as number),
}

const KEEPER_OR_ANY = 'it runs shards, unless a keeper does'

export const REGION_OPTIONS = {
  ...REPLICA_OPTIONS,
  peers: { ...REPLICA_OPTIONS.peers, otherwise: 'those that the region has had; at first none' },
  location: required(
    LOCATION_RULE,
    'The storage of the region, shared by all its processes: a directory on one machine, or a database. Several databases, in an array that must never change, divide the sessions',
  ),
  movedFrom: optional(
    LOCATION_RULE,
    'The former `location`, from which the region moves while it serves. Remove it when the move is done',
  ),
  shards: optional(
    SHARDS_RULE,
    'The number of parts that processes can run independently. The same in all regions. A higher number splits the region while it serves',
    'the present number; for a new region, 1 in a directory and 16 in a database',
  ),
  expectEmpty: option(
    FLAG_RULE,
    false,
    'Silences the line about a new region, and its warning about unknown cookies. So does `NODE_ENV=test`',
  ),
  processes: group(
    {
      host: optional(
        textRule('a host name or an IP address of this machine'),
        'The address on which this process listens for the others of its region. With a directory, they use a Unix socket',
        'the one from which it reaches the database, unless that is loopback or link-local',
      ),
      advertise: optional(
        textRule('host, host:port or [IPv6 address]:port', isValidAdvertise),
        'The address that the other processes dial, for example behind NAT',
        '`host` and `port`',
      ),
      port: option(wholeNumberRule(0, 65_535), 0, 'The port; 0 picks a free one'),
      lease: option(
        longDurationRule(100, '3s'),
        '3s',
        'With a database: how long a process may be silent before others take over its shards. Set the same in all processes',
      ),
      timeout: optional(
        DURATION_RULE,
        'How long a call waits for the process that runs its shard',
        `${DEFAULT_MAX_WAIT_MS / 1_000}s for a process that is busy or being replaced, otherwise ${DEFAULT_TIMEOUT_MS / 1_000}s`,
      ),
      runsShards: {
        ...option(
          FLAG_RULE,
          true,
          'If false, this process only makes calls, so it delays no other process when it is blocked. Another process must run the shards',
        ),
        otherwise: KEEPER_OR_ANY,
      },
      standby: {
        ...option(
          FLAG_RULE,
          false,
          'If true, this process runs shards only while no process without this option can. Setting this or `runsShards`, to any value, turns the keeper off',
        ),
        otherwise: KEEPER_OR_ANY,
      },
      maxWaiting: budgeted(
        limit(
          32_768,
          'Calls that wait for a process to open their shard, or to answer an earlier call. Beyond it: `OVERLOADED`',
        ),
        4_096,
      ),
    },
    'How the processes of the region reach each other',
  ),
  ports: group(
    {
      ...PORTS,
      shared: optional(
        typedOption<SharedEngine>('SharedEngine', portRule('connect')),
        'The storage that all processes share',
        'by `location`',
      ),
      movedFrom: optional(
        typedOption<SharedEngine>('SharedEngine', portRule('connect')),
        'The storage from which the region moves',
        'by `movedFrom`',
      ),
      processes: optional(
        typedOption<ProcessSockets>('ProcessSockets', portRule('listen', 'dial')),
        'The sockets between processes',
        'by `location`',
      ),
    },
    'Replaces the clock, the randomness, the storage or the transport. See the type `RegionPorts`',
    'RegionPorts',
  ),
}
