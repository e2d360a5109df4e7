/**
 * The Lua scripts of the Redis engine, and the keys that they use. Every script is idempotent, so it can be retried
 * after a lost response. `run` is the fencing token: a random id of a shard's latest opening, needed for each write.
 */
import { createHash } from 'node:crypto'
import { PAGE_BYTES, PAGE_ROWS } from '../shared/pages.js'

export interface Script {
  readonly text: string
  readonly sha: string
  /** The suffixes of the script's key names. The script refers to each key by a Lua variable of that name. */
  readonly keys: readonly string[]
  readonly writes: boolean
}

/**
 * Each shard has four keys:
 * - `ends`: the fencing token, the numbers of the last journal entry (`head`) and row write (`written`), and the
 *   journal's first entry and size
 * - `journal` and `rows`: hashes with the data
 * - `order`: a sorted set of the row keys, for scans
 *
 * The region has two hashes: `heartbeats`, and `notes` for its description and the texts that its processes share.
 */
type Key = 'ends' | 'journal' | 'rows' | 'order' | 'notes' | 'heartbeats'

const script = (access: 'reads' | 'writes', keys: readonly Key[], body: string): Script => {
  const text = `local call, ${keys.join(', ')} = redis.call, unpack(KEYS)\n${body}`
  return { text, sha: createHash('sha1').update(text).digest('hex'), keys, writes: access === 'writes' }
}

/**
 * Lets the rest of a script write on a full server. Redis checks its memory only at the first write of a script, and
 * allows a deletion, even of a field that does not exist.
 */
const EVEN_IF_FULL_LUA = `call('HDEL', KEYS[1], '')`

/**
 * The common start of `append` and `write`. Arguments: the fencing token, the previous write's number, this write's id,
 * and 1 if it is essential. It advances the log if the first two match, and otherwise returns the log's end. A full
 * server's refusal is returned as a text, because an error would fail the writes of other shards in the same batch.
 *
 * A retry of an applied write stores its id again, so that WAIT has a write to wait for.
 */
const advanceLogLua = (log: 'head' | 'written') => `
  local run, number, last, size = unpack(call('HMGET', ends, 'run', '${log}', '${log}:id', 'bytes'))
  if ARGV[4] == '1' or last == ARGV[3] then ${EVEN_IF_FULL_LUA} end
  if run ~= ARGV[1] or number ~= ARGV[2] then
    if last == ARGV[3] then call('HSET', ends, '${log}:id', last) end
    return {run or '', number or '0', last or ''}
  end
  local reply = redis.pcall('HSET', ends, '${log}', number + 1, '${log}:id', ARGV[3]${log === 'head' ? ", 'bytes', size + #ARGV[5]" : ''})
  if type(reply) == 'table' then return reply.err:match('OOM.*') or reply end`

/** Sets `limit` to `maxmemory`, which is 0 if there is none, `used` to the memory that counts against it, and `evicts`. */
const MEMORY_LUA = `
  local memory = redis.pcall('INFO', 'memory')
  local function figure(name) return type(memory) == 'string' and tonumber(memory:match('\\n' .. name .. ':(%d+)')) or 0 end
  local limit, used = figure('maxmemory'), figure('used_memory') - figure('mem_not_counted_for_evict')
  local evicts = limit > 0 and memory:find('maxmemory_policy:volatile')`

/**
 * Sets `free` to the free memory: 0 if the server refuses writes, and -1 if it has no limit or hides it. It must come
 * before the script's first write. A server that evicts the keys of a cache has more room than it shows.
 */
const FREE_MEMORY_LUA = `
  ${MEMORY_LUA}
  local free = limit > 0 and math.max(evicts and limit / 4 or 1, limit - used) or -1
  local probe = redis.pcall('HSETNX', notes, 'region', ARGV[1])
  if type(probe) == 'table' and probe.err:find('OOM') then free = 0 end`

/** Sets `server` to an id that changes with each restart and failover, or to '' if the service hides it. */
const SERVER_ID_LUA = `
  local info = redis.pcall('INFO', 'server')
  local server = type(info) == 'string' and info:match('run_id:(%x+)') or ''`

export const SCRIPTS = {
  append: script(
    'writes',
    ['ends', 'journal'],
    `${advanceLogLua('head')}
    call('HSET', journal, number + 1, ARGV[5])`,
  ),
  /** Further arguments: the number of keys to delete, those keys, and then pairs of key and value. */
  write: script(
    'writes',
    ['ends', 'rows', 'order'],
    `${advanceLogLua('written')}
    for at = 6, 5 + ARGV[5] do
      call('HDEL', rows, ARGV[at])
      call('ZREM', order, ARGV[at])
    end
    for at = 6 + ARGV[5], #ARGV, 2 do
      if call('HSET', rows, ARGV[at], ARGV[at + 1]) == 1 then call('ZADD', order, 0, ARGV[at]) end
    end`,
  ),
  /**
   * Drops journal entries, and returns their size. Arguments: the fencing token, the first and last entry, and the
   * confirmed ends of both logs.
   */
  drop: script(
    'writes',
    ['ends', 'journal'],
    `local run, head, written = unpack(call('HMGET', ends, 'run', 'head', 'written'))
    if run ~= ARGV[1] or head - ARGV[4] < 0 or written - ARGV[5] < 0 then return end
    local size = 0
    for number = tonumber(ARGV[2]), tonumber(ARGV[3]) do
      size = size + call('HSTRLEN', journal, number)
      call('HDEL', journal, number)
    end
    local first, bytes = unpack(call('HMGET', ends, 'first', 'bytes'))
    call('HSET', ends, 'first', math.max(first, ARGV[3] + 1), 'bytes', bytes - size)
    return size`,
  ),
  entries: script(
    'reads',
    ['ends', 'journal'],
    `local first, head = unpack(call('HMGET', ends, 'first', 'head'))
    local page, size = {}, 0
    for number = math.max(first or 1, ARGV[1] + 1), tonumber(head or 0) do
      local entry = call('HGET', journal, number)
      page[#page + 1] = {number, entry}
      size = size + #(entry or '')
      if #page == ${PAGE_ROWS} or size >= ${PAGE_BYTES} then break end
    end
    return page`,
  ),
  read: script('reads', ['rows'], `return call('HMGET', rows, unpack(ARGV))`),
  scan: script(
    'reads',
    ['rows', 'order'],
    `local page, size = {}, 0
    for at, key in ipairs(call('ZRANGEBYLEX', order, ARGV[1], '+', 'LIMIT', 0, ${PAGE_ROWS})) do
      page[at] = {key, call('HGET', rows, key) or ''}
      size = size + #page[at][2]
      if size >= ${PAGE_BYTES} then break end
    end
    return page`,
  ),
  end: script('reads', ['ends'], `return call('HMGET', ends, 'run', 'head', 'written')`),
  /** Opens a shard by replacing its fencing token. Arguments: the previous token and the new one. */
  take: script(
    'writes',
    ['ends'],
    `${SERVER_ID_LUA}
    local run = call('HGET', ends, 'run') or ''
    if run ~= ARGV[1] and run ~= ARGV[2] then return end
    ${EVEN_IF_FULL_LUA}
    if run == '' then call('HSET', ends, 'head', 0, 'written', 0, 'first', 1, 'bytes', 0) end
    -- In a stored journal, the first entry may lie beyond the end, which would hide the following entries.
    call('HSET', ends, 'run', ARGV[2], 'first', math.min(call('HGET', ends, 'first'), call('HGET', ends, 'head') + 1))
    return {server, unpack(call('HMGET', ends, 'head', 'written', 'first', 'bytes'))}`,
  ),
  /** Stores the region's description unless there is one, and returns the stored one. */
  prepare: script(
    'writes',
    ['notes'],
    `${SERVER_ID_LUA}
    ${EVEN_IF_FULL_LUA}
    if call('HSETNX', notes, 'region', ARGV[1]) == 1 then call('HSET', notes, 'server', server, 'since', 0) end
    return call('HGET', notes, 'region')`,
  ),
  /**
   * Posts a heartbeat. Arguments: the region's description, the heartbeat, and the terms (ids) of expired heartbeats.
   * Further keys: the `ends` of any shards. Returns the server's time, the time at which it became the primary, all
   * heartbeats with the time of their post (`postedAt`), those ends, the free memory, and 1 if it can evict. It also
   * restores the description on a server that has lost its data.
   */
  post: script(
    'writes',
    ['notes', 'heartbeats'],
    `${SERVER_ID_LUA}
    ${FREE_MEMORY_LUA}
    ${EVEN_IF_FULL_LUA}
    local time = call('TIME')
    local now = time[1] * 1000 + math.floor(time[2] / 1000)
    if call('HGET', notes, 'server') ~= server then
      call('HSETNX', notes, 'region', ARGV[1])
      call('HSET', notes, 'server', server, 'since', now)
    end
    if ARGV[2] ~= '' then
      local own = cjson.decode(ARGV[2])
      local stored = call('HGET', heartbeats, own.term)
      if not stored or cjson.decode(stored).beat <= own.beat then
        call('HSET', heartbeats, own.term, string.format('{"postedAt":%.0f,', now) .. ARGV[2]:sub(2))
      end
    end
    for at = 3, #ARGV do call('HDEL', heartbeats, ARGV[at]) end
    local ends = {}
    for at = 3, #KEYS do ends[at - 2] = call('HMGET', KEYS[at], 'run', 'head', 'written') end
    return {now, tonumber(call('HGET', notes, 'since')), call('HVALS', heartbeats), ends, free, evicts and 1 or 0}`,
  ),
  memory: script(
    'reads',
    ['notes'],
    `${SERVER_ID_LUA} ${MEMORY_LUA} return {server, limit, used, call('HLEN', notes)}`,
  ),
  find: script('reads', ['notes'], `return call('HGET', notes, 'region')`),
  readMetadata: script('reads', ['notes'], `return call('HGET', notes, 'note:' .. ARGV[1])`),
  /** Writes even if the metadata entry exists, so that WAIT has a write to wait for. */
  claimMetadata: script(
    'writes',
    ['notes'],
    `local text = call('HGET', notes, 'note:' .. ARGV[1]) or ARGV[2]
    ${EVEN_IF_FULL_LUA}
    call('HSET', notes, 'note:' .. ARGV[1], text)
    return text`,
  ),
  writeMetadata: script(
    'writes',
    ['notes'],
    `${EVEN_IF_FULL_LUA}
    call(ARGV[2] and 'HSET' or 'HDEL', notes, 'note:' .. ARGV[1], unpack(ARGV, 2))`,
  ),
}
